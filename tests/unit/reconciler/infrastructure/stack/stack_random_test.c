/* Any sequence of edits, drift, failures, deletions and crashes ends in what the stack says, or in
 * an error that names the resource and says why; on the way nothing is deleted that must not be
 * (stack_ledger.h), and nothing is forgotten.
 *
 * The test plays the user, others with hands of their own, the controllers of workloads and the
 * garbage collector. Leaders die between any two steps, and in the middle of one.
 * A seed repeats a play: stack_random_test SEED [PLAYS]. Without one the same plays are made each
 * time, so that a change is judged by what it changes; SEED 0 draws others. */
#include "model/stack/retention.h"
#include "tests/unit/reconciler/infrastructure/stack/stack_ledger.h"
#include "tests/unit/reconciler/infrastructure/stack/stack_verdict.h"

enum {
    PLAYS = 12, /* some seconds */
    STEPS = 50,
    ROUND_MS = 5000,
    ROUNDS = 40, /* longer than all deadlines one after the other */
    FOUND_MAX = 64,
    TAIL_SIZE = 6000, /* of what is shown of a play that went wrong */
};

struct play {
    struct world *world;
    struct tt_rng rng;
    uint64_t seed;
    struct wish wish;     /* as the stack has it, or had it last */
    struct ledger ledger; /* of all objects */
    /* set while objects are looked at */
    char names[FOUND_MAX][NAME_SIZE];
    size_t count;
};
static struct play *now; /* for callbacks that have no context */

/* What has happened last, before the play is called a failure. */
static void show_tail(void)
{
    const struct tt_buf *notes = &now->world->events;
    size_t skipped = notes->len > TAIL_SIZE ? notes->len - TAIL_SIZE : 0;
    if (notes->len > 0) {
        (void)fputs(notes->ptr + skipped, stderr); /* longer than cmocka's own functions print */
    }
}

/* Beside the notes of the stacks, for whoever reads them. */
static void tell(const char *who, const char *what)
{
    tt_buf_printf(&now->world->events, "%s: %s\n", who, what);
}

static unsigned draw(unsigned below)
{
    return (unsigned)tt_rng_below(&now->rng, below);
}

static const struct {
    const char *group, *plural;
} kinds[PART_KINDS] = {
    [PART_MAP] = {"", "configmaps"},
    [PART_WEB] = {"apps", "deployments"},
    [PART_JOB] = {"batch", "jobs"},
    [PART_STACK] = {"infra.tutti.dev", "stacks"},
};

static struct tt_object_ref ref_of(enum part_kind kind, const char *name)
{
    return world_ref(kinds[kind].group, kinds[kind].plural, "default", name);
}

/* ---- stacks go on ---- */

static void see(bool by_stack)
{
    audit(now->world, &now->ledger, by_stack);
    check_rows(now->world, &now->ledger);
    if (now->ledger.why != NULL) {
        show_tail();
        fail_msg("seed %llu: %s %s (of stack %s) %s", (unsigned long long)now->seed,
                 now->ledger.culprit.plural, now->ledger.culprit.name, now->ledger.culprit.owner,
                 now->ledger.why);
    }
}

/* Whether an earlier spec of the outer stack is in force, or may still come to be. */
static void look_back(void)
{
    struct tt_pass *pass = world_pass(now->world);
    const struct tt_object_ref ref = stack_ref();
    struct tt_view view;
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    bool is_there = view.item != NULL && !tt_view_is_deleting(&view);
    int64_t generation = tt_view_i64(&view, "metadata.generation", -1);
    int64_t good = tt_view_i64(&view, "status.lastReadyGeneration", 0);
    now->ledger.is_going_back =
        is_there && tt_view_i64(&view, "status.failedGeneration", 0) == generation;
    now->ledger.may_go_back = is_there && !now->ledger.is_going_back && good > 0 &&
                              good != generation &&
                              tt_str_eq_c(tt_view_str(&view, "spec.failurePolicy"), "Rollback");
    tt_pass_free(pass);
}

static bool step(void)
{
    look_back();
    bool is_busy = world_step(now->world, 0);
    see(true);
    return is_busy;
}

static void run(void)
{
    now->world->passes = 0;
    while (step()) {
    }
}

/* Another leader remembers nothing, and looks at everything. is_mid_step: the one before had
 * decided something that never came to be. */
static void change_leader(bool is_mid_step)
{
    const struct tt_key_queue_limits limits = {
        .key_count_max = 4096, .backoff_ms_min = 10, .backoff_ms_max = 1000};
    struct world *world = now->world;
    struct tt_str key;
    world_observe(world);
    if (is_mid_step && tt_key_queue_take(world->queues[0], world->now_ms, &key)) {
        struct tt_pass *pass = world_pass_for(world, 0, key);
        int r = tt_controller_reconcile(world->controllers[0], pass, key, NULL);
        (void)r; /* lost */
        tt_pass_free(pass);
        assert_true(tt_key_queue_add(world->queues[0], key, world->now_ms));
        tt_key_queue_done(world->queues[0], key, TT_KEY_DONE, world->now_ms);
        return; /* it leads on: the transaction has failed, and is planned again */
    }
    tt_controller_free(world->controllers[0]);
    tt_key_queue_free(world->queues[0]);
    world->controllers[0] = tt_stack_controller_new();
    world->queues[0] = tt_key_queue_new(&limits);
    world_show_all(world);
}

/* ---- the others ---- */

static int note(void *ctx, const struct tt_view *view, struct tt_err *err)
{
    struct play *play = ctx;
    (void)err;
    if (view->ref.name.ptr[0] == 'm' || view->ref.name.ptr[0] == 'n') {
        assert_true(play->count < FOUND_MAX);
        copy_text(play->names[play->count++], NAME_SIZE, view->ref.name);
    }
    return 0;
}

static size_t find(enum part_kind kind)
{
    struct tt_pass *pass = world_pass(now->world);
    const struct tt_object_ref all = ref_of(kind, "");
    now->count = 0;
    assert_int_equal(tt_pass_each(pass, &all, note, now, NULL), 0);
    tt_pass_free(pass);
    return now->count;
}

/* What the garbage collector does for an object that has made no others. */
static void let_go(struct tt_object_ref ref)
{
    struct tt_pass *pass = world_pass(now->world);
    struct tt_view view;
    struct tt_object object;
    bool is_removed = false;
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    if (view.item != NULL && tt_view_is_deleting(&view)) {
        assert_int_equal(tt_pass_edit(pass, &view, &object, NULL), 0);
        tt_object_remove_finalizer(&object, TT_STR(TT_FINALIZER_FOREGROUND), &is_removed);
        assert_int_equal(tt_pass_update(pass, &view, &object, TT_PART_MAIN, NULL), 0);
    }
    world_commit(now->world, pass);
}

/* By what it runs with: what others write beside it changes nothing. */
static bool is_bad(const struct tt_object *object)
{
    static const char *const places[] = {"spec.template.metadata.annotations.t",
                                         "spec.template.metadata.labels.t"};
    return tt_str_eq_c(tt_json_mut_get_str(object->root, places[0]), "3") ||
           tt_str_eq_c(tt_json_mut_get_str(object->root, places[1]), "3");
}

static void serve(struct tt_object *web)
{
    if (!is_bad(web)) {
        make_ready(web);
    }
}

static void work(struct tt_object *job)
{
    const struct tt_condition end = {is_bad(job) ? "Failed" : "Complete", "True", "Ended",
                                     TT_STR("it has ended")};
    assert_true(tt_object_set_condition(job, &end, 1, false));
}

static void work_on(unsigned percent)
{
    for (enum part_kind kind = PART_WEB; kind < PART_KINDS; kind++) {
        size_t count = find(kind);
        for (size_t i = 0; i < count; i++) {
            if (draw(100) >= percent) {
                continue;
            }
            if (kind != PART_STACK) {
                world_edit(now->world, ref_of(kind, now->names[i]),
                           kind == PART_WEB ? serve : work);
            }
            let_go(ref_of(kind, now->names[i]));
        }
    }
    see(false);
}

static void change_text(struct tt_object *object)
{
    char text[NAME_SIZE];
    (void)snprintf(text, sizeof text, "%u", draw(TEXTS));
    assert_true(
        tt_json_set_str(object->doc, object->root, "metadata.annotations.t", tt_str_c(text)));
}

/* Somebody makes an object where a stack may want one. */
static void intrude(void)
{
    char name[NAME_SIZE], text[128];
    (void)snprintf(name, sizeof name, draw(2) ? "m%u" : "n%u%u", draw(PARTS), draw(INNERS));
    if (!exists(now->world, map_ref(name))) {
        (void)snprintf(text, sizeof text,
                       "{\"metadata\":{\"name\":\"%s\"},\"immutable\":%s,\"data\":{\"t\":\"%u\"}}",
                       name, draw(4) == 0 ? "true" : "false", draw(TEXTS));
        tell("others create", text);
        world_create(now->world, "v1", "ConfigMap", "default", text);
    }
}

/* As admission does it for a DELETE. */
static void note_stays(struct tt_object *stack)
{
    struct tt_pass *pass = world_pass(now->world);
    assert_int_equal(tt_retention_record_deletion(pass->version, pass->kinds, stack, NULL), 0);
    tt_pass_free(pass);
}

/* Admission keeps others from deleting a stack that holds something protected. */
static bool may_delete(enum part_kind kind, const char *name)
{
    const struct entry *entry;
    for (size_t i = 0; kind == PART_STACK && i < ENTRIES_MAX; i++) {
        entry = &now->ledger.entries[i];
        const char *owner = strchr(entry->owner, '/');
        if (entry->uid[0] != '\0' && owner != NULL && strcmp(owner + 1, name) == 0 &&
            entry->by_user.is_protected) {
            return false;
        }
    }
    return true;
}

static void meddle(void)
{
    enum part_kind kind = (enum part_kind)draw(PART_KINDS);
    size_t count = find(kind);
    if (count == 0) {
        return;
    }
    const char *name = now->names[draw((unsigned)count)];
    if (draw(2) == 0) {
        tell("others change", name);
        world_edit(now->world, ref_of(kind, name), change_text);
    } else if (may_delete(kind, name)) {
        if (kind == PART_STACK) {
            world_edit(now->world, ref_of(kind, name), note_stays);
        }
        tell("others delete", name);
        world_delete(now->world, ref_of(kind, name));
    }
}

/* The user has read what stands in the way, and takes it out of it. */
static void clear_way(void)
{
    for (size_t i = 0; i < ENTRIES_MAX; i++) {
        const struct entry *entry = &now->ledger.entries[i];
        for (enum part_kind kind = PART_MAP; kind < PART_STACK; kind++) {
            if (entry->uid[0] != '\0' && entry->owner[0] == '\0' && !entry->is_going &&
                strcmp(entry->plural, plurals[kind]) == 0) {
                world_delete(now->world, ref_of(kind, entry->name));
            }
        }
    }
    see(false);
}

/* ---- the user ---- */

static void put_spec(const char *json)
{
    struct tt_pass *pass = world_pass(now->world);
    const struct tt_object_ref ref = stack_ref();
    struct tt_view view;
    struct tt_object object;
    yyjson_mut_doc *doc = NULL;
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    assert_int_equal(tt_pass_edit(pass, &view, &object, NULL), 0);
    assert_int_equal(
        tt_json_parse(pass->arena, tt_str_c(json), TT_JSON_DUPLICATES_REJECT, NULL, &doc, NULL), 0);
    yyjson_mut_val *spec =
        tt_json_copy(object.doc, tt_json_mut_get(yyjson_mut_doc_get_root(doc), "spec"));
    assert_true(tt_json_put(object.doc, object.root, TT_STR("spec"), spec));
    assert_int_equal(tt_pass_update_admitted(pass, &view, &object, NULL), 0);
    world_commit(now->world, pass);
}

static bool is_deleting(void)
{
    return text_at(now->world, stack_ref(), "metadata.deletionTimestamp")[0] != '\0';
}

static void tell_manner(struct tt_buf *to, const struct manner *is)
{
    tt_buf_printf(to, "%s%s%s%s%s", is->is_listed ? "" : " none", is->is_made_first ? " first" : "",
                  is->is_protected ? " protect" : "", is->is_retained ? " retain" : "",
                  is->may_adopt ? " adopt" : "");
}

/* "keep, a0 stacks 1 adopt (protect -), b2 jobs of 0 first after 1" */
static void tell_wish(void)
{
    struct tt_buf *to = &now->world->events;
    tt_buf_printf(to, "the user: %s", now->wish.goes_back ? "Rollback" : "Keep");
    for (int i = 0; i < PARTS; i++) {
        const struct part *part = &now->wish.parts[i];
        if (!part->is.is_listed) {
            continue;
        }
        tt_buf_printf(to, ", %c%d %s %u", part->alias, i, plurals[part->kind],
                      text_of(&now->wish, i));
        tell_manner(to, &part->is);
        for (int j = 0; part->kind == PART_STACK && j < INNERS; j++) {
            tt_buf_c(to, j == 0 ? " (" : "; ");
            tell_manner(to, &part->inner[j]);
            tt_buf_c(to, j + 1 == INNERS ? ")" : "");
        }
        if (part->need >= 0) {
            tt_buf_printf(to, " after %d", part->need);
        }
    }
    tt_buf_char(to, '\n');
}

static void declare(const struct mood *mood)
{
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, SPEC_SIZE_MAX);
    if (exists(now->world, stack_ref()) && is_deleting()) {
        return;
    }
    draw_wish(&now->rng, mood, &now->wish);
    write_wish(&text, &now->wish);
    tell_wish();
    if (exists(now->world, stack_ref())) {
        put_spec(text.ptr);
    } else {
        world_create(now->world, STACK, "Stack", "default", text.ptr);
    }
    see(false);
}

/* Unless it would take along what is protected: admission refuses that. */
static void delete_stack(void)
{
    for (int i = 0; i < PARTS; i++) {
        if (holds_protected(&now->wish.parts[i])) {
            return;
        }
    }
    if (exists(now->world, stack_ref())) {
        world_edit(now->world, stack_ref(), note_stays);
        tell("the user", "deletes the stack");
        world_delete(now->world, stack_ref());
        now->wish = (struct wish){.goes_back = false}; /* nothing is listed any more */
        see(false);
    }
}

static void live(void)
{
    unsigned what = draw(20);
    now->world->passes = 0;
    if (what < 5) {
        declare(&any_mood);
    } else if (what < 7) {
        change_leader(what == 5);
    } else if (what < 9) {
        intrude();
    } else if (what < 12) {
        meddle();
    } else if (what < 14) {
        now->world->now_ms += 1000 * (uint64_t)draw(30);
    } else if (what == 14 && draw(4) == 0) {
        delete_stack();
    } else {
        work_on(50);
    }
    see(false);
    for (unsigned steps = draw(5); steps > 0 && step(); steps--) {
    }
}

/* ---- how it ends ---- */

static void rest(void)
{
    for (unsigned round = 0; round < ROUNDS; round++) {
        now->world->now_ms += ROUND_MS;
        work_on(100);
        run();
    }
}

static void check_stack(const char *name, bool is_good)
{
    struct verdict verdict;
    find_verdict(now->world, name, &verdict);
    if (verdict.silent[0] != '\0') {
        show_tail();
        fail_msg("seed %llu: stack %s: %s is not as it should be, and nothing says why",
                 (unsigned long long)now->seed, name, verdict.silent);
    }
    if (is_good && verdict.wrong + verdict.kept > 0) {
        show_tail();
        fail_msg("seed %llu: stack %s: nothing is in the way of %s", (unsigned long long)now->seed,
                 name, verdict.told);
    }
}

static void check_all(bool is_good)
{
    if (exists(now->world, stack_ref()) && !is_deleting()) {
        check_stack("shop", is_good);
    }
    size_t count = find(PART_STACK);
    for (size_t i = 0; i < count; i++) {
        if (text_at(now->world, ref_of(PART_STACK, now->names[i]),
                    "metadata.deletionTimestamp")[0] == '\0') {
            check_stack(now->names[i], false);
        }
    }
}

/* Nothing is left but what the user has detached, and what was never the stack's. */
static void check_gone(void)
{
    assert_false(exists(now->world, stack_ref()));
    for (size_t i = 0; i < ENTRIES_MAX; i++) {
        const struct entry *entry = &now->ledger.entries[i];
        if (entry->uid[0] != '\0' && strcmp(entry->owner, "default/shop") == 0) {
            show_tail();
            fail_msg("seed %llu: %s %s is left", (unsigned long long)now->seed, entry->plural,
                     entry->name);
        }
    }
}

static void play(uint64_t seed)
{
    struct play *play = TT_NEW(struct play); /* too large for the stack */
    now = play;
    play->world = world_new();
    play->seed = seed;
    tt_rng_seed(&play->rng, seed);
    play->world->seed = seed << 20;
    play->ledger.cursor.next_revision = 1;
    play->ledger.wish = &play->wish;
    world_add(play->world, tt_stack_controller_new());
    declare(&any_mood);
    for (unsigned i = 0; i < STEPS; i++) {
        live();
    }
    rest();
    check_all(false);
    clear_way();
    declare(&good_mood);
    rest();
    if (!exists(play->world, stack_ref())) { /* it was still being deleted */
        declare(&good_mood);
        rest();
    }
    check_all(true);
    delete_stack();
    rest();
    check_gone();
    world_free(play->world);
    tt_free(play);
}

static uint64_t given[2] = {1, PLAYS}; /* the first seed, 0: any; and how many follow */

static void whatever_happens_it_ends_as_declared_or_says_why(void **state)
{
    uint64_t first = given[0] > 0 ? given[0] : 1 + tt_random_u64() % 1000000;
    uint64_t count = given[1];
    (void)state;
    print_message("%llu plays, seeds from %llu\n", (unsigned long long)count,
                  (unsigned long long)first);
    for (uint64_t seed = first; seed < first + count; seed++) {
        play(seed);
    }
}

/* They have found something once. */
static void what_went_wrong_before_does_not_again(void **state)
{
    static const uint64_t seeds[] = {181, 601, 678, 2022};
    (void)state;
    bool is_asked = given[0] != 1; /* for others alone */
    for (size_t i = 0; !is_asked && i < sizeof seeds / sizeof seeds[0]; i++) {
        play(seeds[i]);
    }
}

int main(int argc, char **argv)
{
    for (int i = 1; i < argc && i <= 2; i++) {
        if (!tt_str_to_u64(tt_str_c(argv[i]), &given[i - 1])) {
            return 2;
        }
    }
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(whatever_happens_it_ends_as_declared_or_says_why),
        cmocka_unit_test(what_went_wrong_before_does_not_again)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
