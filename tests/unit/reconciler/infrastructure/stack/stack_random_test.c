/* Runs random sequences of edits, drift, failures, deletions and crashes. Each must end in the
 * Stack's desired state, or in an error that names the resource and the reason. No object may be
 * wrongly deleted (stack_ledger.h) or lost from the inventory along the way.
 *
 * The test acts as the user, other clients, the workload controllers and the garbage collector.
 * Leaders fail between any two steps and in the middle of a step.
 *
 * To repeat a scenario: stack_random_test SEED [COUNT]. Without a seed, the same scenarios run
 * every time, so that only a code change alters the result. SEED 0 picks random scenarios. */
#include "model/stack/retention.h"
#include "tests/support/effort.h"
#include "tests/unit/reconciler/infrastructure/stack/stack_desired_json.h"
#include "tests/unit/reconciler/infrastructure/stack/stack_inventory_check.h"
#include "tests/unit/reconciler/infrastructure/stack/stack_verdict.h"

enum {
    SCENARIOS = 12,
    STEPS = 50,
    ROUND_MS = 5000,
    ROUNDS = 40, /* longer than the sum of all deadlines */
    FOUND_MAX = 64,
    TAIL_SIZE = 6000, /* bytes of log shown on failure */
};

struct scenario {
    struct world *world;
    struct tt_rng rng;
    uint64_t seed;
    struct desired_stack desired; /* the Stack's current or last spec */
    struct ledger ledger;
    /* Results of the last find(). */
    char names[FOUND_MAX][NAME_SIZE];
    size_t count;
};
static struct scenario *current; /* for callbacks without a context */

/* Prints the end of the scenario's log, before the test fails. */
static void show_tail(void)
{
    const struct tt_buf *events = &current->world->events;
    size_t skipped = events->len > TAIL_SIZE ? events->len - TAIL_SIZE : 0;
    if (events->len > 0) {
        (void)fputs(events->ptr + skipped, stderr); /* too long for cmocka's print functions */
    }
}

/* Adds a line to the world's Event log, for debugging. */
static void log_action(const char *actor, const char *what)
{
    tt_buf_printf(&current->world->events, "%s: %s\n", actor, what);
}

static unsigned draw(unsigned below)
{
    return (unsigned)tt_rng_below(&current->rng, below);
}

static const struct {
    const char *group, *plural;
} kinds[KIND_COUNT] = {
    [KIND_MAP] = {"", "configmaps"},
    [KIND_WEB] = {"apps", "deployments"},
    [KIND_JOB] = {"batch", "jobs"},
    [KIND_STACK] = {"infra.tutti.dev", "stacks"},
};

static struct tt_object_ref ref_of(enum resource_kind kind, const char *name)
{
    return world_ref(kinds[kind].group, kinds[kind].plural, "default", name);
}

/* ---- the Stack controller ---- */

static void check_invariants(bool by_stack)
{
    audit(current->world, &current->ledger, by_stack);
    check_rows(current->world, &current->ledger);
    if (current->ledger.violation != NULL) {
        show_tail();
        fail_msg("seed %llu: %s %s (of stack %s) %s", (unsigned long long)current->seed,
                 current->ledger.culprit.plural, current->ledger.culprit.name,
                 current->ledger.culprit.owner, current->ledger.violation);
    }
}

/* Records in the ledger whether the outer Stack is rolling back or may still roll back. */
static void track_rollback(void)
{
    struct tt_pass *pass = world_pass(current->world);
    const struct tt_object_ref ref = stack_ref();
    struct tt_view view;
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    bool is_live = view.item != NULL && !tt_view_is_deleting(&view);
    int64_t generation = tt_view_i64(&view, "metadata.generation", -1);
    int64_t good = tt_view_i64(&view, "status.lastReadyGeneration", 0);
    current->ledger.is_rolling_back =
        is_live && tt_view_i64(&view, "status.failedGeneration", 0) == generation;
    current->ledger.may_roll_back =
        is_live && !current->ledger.is_rolling_back && good > 0 && good != generation &&
        tt_str_eq_c(tt_view_str(&view, "spec.failurePolicy"), "Rollback");
    tt_pass_free(pass);
}

static bool step(void)
{
    track_rollback();
    bool is_busy = world_step(current->world, 0);
    check_invariants(true);
    return is_busy;
}

static void run(void)
{
    current->world->passes = 0;
    while (step()) {
    }
}

/* Replaces the controller with a new one that has no cache and lists everything. With
 * `is_mid_step`, discards the writes of one pending pass instead, if there is one. */
static void change_leader(bool is_mid_step)
{
    const struct tt_key_queue_limits limits = {
        .key_count_max = 4096, .backoff_ms_min = 10, .backoff_ms_max = 1000};
    struct world *world = current->world;
    struct tt_str key;
    world_observe(world);
    if (is_mid_step && tt_key_queue_take(world->queues[0], world->now_ms, &key)) {
        struct tt_pass *pass = world_pass_for(world, 0, key);
        int r = tt_controller_reconcile(world->controllers[0], pass, key, NULL);
        (void)r; /* the pass is discarded */
        tt_pass_free(pass);
        assert_true(tt_key_queue_add(world->queues[0], key, world->now_ms));
        tt_key_queue_done(world->queues[0], key, TT_KEY_DONE, world->now_ms);
        return; /* same leader: the transaction is retried */
    }
    tt_controller_free(world->controllers[0]);
    tt_key_queue_free(world->queues[0]);
    world->controllers[0] = tt_stack_controller_new();
    world->queues[0] = tt_key_queue_new(&limits);
    world_show_all(world);
}

/* ---- other clients ---- */

static int record_name(void *ctx, const struct tt_view *view, struct tt_err *err)
{
    struct scenario *scenario = ctx;
    (void)err;
    if (view->ref.name.ptr[0] == 'm' || view->ref.name.ptr[0] == 'n') {
        assert_true(scenario->count < FOUND_MAX);
        copy_text(scenario->names[scenario->count++], NAME_SIZE, view->ref.name);
    }
    return 0;
}

static size_t find(enum resource_kind kind)
{
    struct tt_pass *pass = world_pass(current->world);
    const struct tt_object_ref all = ref_of(kind, "");
    current->count = 0;
    assert_int_equal(tt_pass_each(pass, &all, record_name, current, NULL), 0);
    tt_pass_free(pass);
    return current->count;
}

/* Removes the foreground finalizer, as the garbage collector does for an object without
 * dependents. */
static void collect_garbage(struct tt_object_ref ref)
{
    struct tt_pass *pass = world_pass(current->world);
    struct tt_view view;
    struct tt_object object;
    bool is_removed = false;
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    if (view.item != NULL && tt_view_is_deleting(&view)) {
        assert_int_equal(tt_pass_edit(pass, &view, &object, NULL), 0);
        tt_object_remove_finalizer(&object, TT_STR(TT_FINALIZER_FOREGROUND), &is_removed);
        assert_int_equal(tt_pass_update(pass, &view, &object, TT_PART_MAIN, NULL), 0);
    }
    world_commit(current->world, pass);
}

/* Reports whether the pod template has the text BAD. External changes to other fields do not
 * matter. */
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
        set_ready(web);
    }
}

static void finish_job(struct tt_object *job)
{
    const struct tt_condition end = {is_bad(job) ? "Failed" : "Complete", "True", "Ended",
                                     TT_STR("it has ended")};
    assert_true(tt_object_set_condition(job, &end, 1, false));
}

static void run_workloads(unsigned percent)
{
    for (enum resource_kind kind = KIND_WEB; kind < KIND_COUNT; kind++) {
        size_t count = find(kind);
        for (size_t i = 0; i < count; i++) {
            if (draw(100) >= percent) {
                continue;
            }
            if (kind != KIND_STACK) {
                world_edit(current->world, ref_of(kind, current->names[i]),
                           kind == KIND_WEB ? serve : finish_job);
            }
            collect_garbage(ref_of(kind, current->names[i]));
        }
    }
    check_invariants(false);
}

static void change_text(struct tt_object *object)
{
    char text[NAME_SIZE];
    (void)snprintf(text, sizeof text, "%u", draw(TEXTS));
    assert_true(
        tt_json_set_str(object->doc, object->root, "metadata.annotations.t", tt_str_c(text)));
}

/* Creates an unmanaged object under a name that a Stack may need. */
static void create_conflicting(void)
{
    char name[NAME_SIZE], text[128];
    (void)snprintf(name, sizeof name, draw(2) ? "m%u" : "n%u%u", draw(RESOURCES), draw(INNERS));
    if (!exists(current->world, map_ref(name))) {
        (void)snprintf(text, sizeof text,
                       "{\"metadata\":{\"name\":\"%s\"},\"immutable\":%s,\"data\":{\"t\":\"%u\"}}",
                       name, draw(4) == 0 ? "true" : "false", draw(TEXTS));
        log_action("others create", text);
        world_create(current->world, "v1", "ConfigMap", "default", text);
    }
}

/* Records the retained resources on a Stack, as admission does for a DELETE. */
static void record_retained(struct tt_object *stack)
{
    struct tt_pass *pass = world_pass(current->world);
    assert_int_equal(tt_retention_record_deletion(pass->version, pass->kinds, stack, NULL), 0);
    tt_pass_free(pass);
}

/* Reports whether admission would allow the deletion. It rejects deleting a Stack that has a
 * protected resource. */
static bool may_delete(enum resource_kind kind, const char *name)
{
    const struct entry *entry;
    for (size_t i = 0; kind == KIND_STACK && i < ENTRIES_MAX; i++) {
        entry = &current->ledger.entries[i];
        const char *owner = strchr(entry->owner, '/');
        if (entry->uid[0] != '\0' && owner != NULL && strcmp(owner + 1, name) == 0 &&
            entry->by_user.is_protected) {
            return false;
        }
    }
    return true;
}

static void cause_drift(void)
{
    enum resource_kind kind = (enum resource_kind)draw(KIND_COUNT);
    size_t count = find(kind);
    if (count == 0) {
        return;
    }
    const char *name = current->names[draw((unsigned)count)];
    if (draw(2) == 0) {
        log_action("others change", name);
        world_edit(current->world, ref_of(kind, name), change_text);
    } else if (may_delete(kind, name)) {
        if (kind == KIND_STACK) {
            world_edit(current->world, ref_of(kind, name), record_retained);
        }
        log_action("others delete", name);
        world_delete(current->world, ref_of(kind, name));
    }
}

/* Deletes the unmanaged objects that conflict with the Stack, as a user would after reading its
 * status. */
static void delete_conflicting(void)
{
    for (size_t i = 0; i < ENTRIES_MAX; i++) {
        const struct entry *entry = &current->ledger.entries[i];
        for (enum resource_kind kind = KIND_MAP; kind < KIND_STACK; kind++) {
            if (entry->uid[0] != '\0' && entry->owner[0] == '\0' && !entry->is_deleting &&
                strcmp(entry->plural, plurals[kind]) == 0) {
                world_delete(current->world, ref_of(kind, entry->name));
            }
        }
    }
    check_invariants(false);
}

/* ---- the user ---- */

static void put_spec(const char *json)
{
    struct tt_pass *pass = world_pass(current->world);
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
    world_commit(current->world, pass);
}

static bool is_deleting(void)
{
    return text_at(current->world, stack_ref(), "metadata.deletionTimestamp")[0] != '\0';
}

static void log_lifecycle(struct tt_buf *to, const struct lifecycle *lifecycle)
{
    tt_buf_printf(to, "%s%s%s%s%s", lifecycle->is_listed ? "" : " none",
                  lifecycle->creates_first ? " first" : "",
                  lifecycle->is_protected ? " protect" : "",
                  lifecycle->is_retained ? " retain" : "", lifecycle->may_adopt ? " adopt" : "");
}

/* Logs the desired state, for example "keep, a0 stacks 1 adopt (protect -), b2 jobs of 0 first
 * after 1". */
static void log_desired(void)
{
    struct tt_buf *to = &current->world->events;
    tt_buf_printf(to, "the user: %s", current->desired.rolls_back ? "Rollback" : "Keep");
    for (int i = 0; i < RESOURCES; i++) {
        const struct desired_resource *resource = &current->desired.resources[i];
        if (!resource->lifecycle.is_listed) {
            continue;
        }
        tt_buf_printf(to, ", %c%d %s %u", resource->alias, i, plurals[resource->kind],
                      text_of(&current->desired, i));
        log_lifecycle(to, &resource->lifecycle);
        for (int j = 0; resource->kind == KIND_STACK && j < INNERS; j++) {
            tt_buf_c(to, j == 0 ? " (" : "; ");
            log_lifecycle(to, &resource->inner[j]);
            tt_buf_c(to, j + 1 == INNERS ? ")" : "");
        }
        if (resource->dependency >= 0) {
            tt_buf_printf(to, " after %d", resource->dependency);
        }
    }
    tt_buf_char(to, '\n');
}

static void declare(const struct profile *profile)
{
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, SPEC_SIZE_MAX);
    if (exists(current->world, stack_ref()) && is_deleting()) {
        return;
    }
    draw_desired(&current->rng, profile, &current->desired);
    write_desired(&text, &current->desired);
    log_desired();
    if (exists(current->world, stack_ref())) {
        put_spec(text.ptr);
    } else {
        world_create(current->world, STACK, "Stack", "default", text.ptr);
    }
    check_invariants(false);
}

/* Deletes the Stack unless it has a protected resource, in which case admission would reject the
 * request. */
static void delete_stack(void)
{
    for (int i = 0; i < RESOURCES; i++) {
        if (holds_protected(&current->desired.resources[i])) {
            return;
        }
    }
    if (exists(current->world, stack_ref())) {
        world_edit(current->world, stack_ref(), record_retained);
        log_action("the user", "deletes the stack");
        world_delete(current->world, stack_ref());
        current->desired =
            (struct desired_stack){.rolls_back = false}; /* nothing is listed any more */
        check_invariants(false);
    }
}

static void random_step(void)
{
    unsigned what = draw(20);
    current->world->passes = 0;
    if (what < 5) {
        declare(&any_profile);
    } else if (what < 7) {
        change_leader(what == 5);
    } else if (what < 9) {
        create_conflicting();
    } else if (what < 12) {
        cause_drift();
    } else if (what < 14) {
        current->world->now_ms += 1000 * (uint64_t)draw(30);
    } else if (what == 14 && draw(4) == 0) {
        delete_stack();
    } else {
        run_workloads(50);
    }
    check_invariants(false);
    for (unsigned steps = draw(5); steps > 0 && step(); steps--) {
    }
}

/* ---- final checks ---- */

static void converge(void)
{
    for (unsigned round = 0; round < ROUNDS; round++) {
        current->world->now_ms += ROUND_MS;
        run_workloads(100);
        run();
    }
}

static void check_stack(const char *name, bool is_good)
{
    struct verdict verdict;
    find_verdict(current->world, name, &verdict);
    if (verdict.unexplained[0] != '\0') {
        show_tail();
        fail_msg(
            "seed %llu: stack %s: %s is not in its desired state, and the status gives no reason",
            (unsigned long long)current->seed, name, verdict.unexplained);
    }
    if (is_good && verdict.wrong + verdict.kept > 0) {
        show_tail();
        fail_msg("seed %llu: stack %s: nothing blocks %s", (unsigned long long)current->seed, name,
                 verdict.explained);
    }
}

static void check_all(bool is_good)
{
    if (exists(current->world, stack_ref()) && !is_deleting()) {
        check_stack("shop", is_good);
    }
    size_t count = find(KIND_STACK);
    for (size_t i = 0; i < count; i++) {
        if (text_at(current->world, ref_of(KIND_STACK, current->names[i]),
                    "metadata.deletionTimestamp")[0] == '\0') {
            check_stack(current->names[i], false);
        }
    }
}

/* Asserts that the Stack is deleted and that no remaining object belongs to it. */
static void check_deleted(void)
{
    assert_false(exists(current->world, stack_ref()));
    for (size_t i = 0; i < ENTRIES_MAX; i++) {
        const struct entry *entry = &current->ledger.entries[i];
        if (entry->uid[0] != '\0' && strcmp(entry->owner, "default/shop") == 0) {
            show_tail();
            fail_msg("seed %llu: %s %s was not deleted", (unsigned long long)current->seed,
                     entry->plural, entry->name);
        }
    }
}

static void play(uint64_t seed)
{
    struct scenario *scenario = TT_NEW(struct scenario); /* too large for the stack */
    current = scenario;
    scenario->world = world_new();
    scenario->seed = seed;
    tt_rng_seed(&scenario->rng, seed);
    scenario->world->seed = seed << 20;
    scenario->ledger.cursor.next_revision = 1;
    scenario->ledger.desired = &scenario->desired;
    world_add(scenario->world, tt_stack_controller_new());
    declare(&any_profile);
    for (unsigned i = 0; i < STEPS; i++) {
        random_step();
    }
    converge();
    check_all(false);
    delete_conflicting();
    declare(&good_profile);
    converge();
    if (!exists(scenario->world, stack_ref())) { /* it was still being deleted */
        declare(&good_profile);
        converge();
    }
    check_all(true);
    delete_stack();
    converge();
    check_deleted();
    world_free(scenario->world);
    tt_free(scenario);
}

static uint64_t given[2] = {1, 0}; /* first seed (0: random) and scenario count (0: default) */

static void stack_converges_or_reports_the_reason(void **state)
{
    uint64_t first = given[0] > 0 ? given[0] : 1 + tt_random_u64() % 1000000;
    uint64_t count = given[1] > 0 ? given[1] : test_seed_count(SCENARIOS);
    (void)state;
    print_message("%llu scenarios, seeds from %llu\n", (unsigned long long)count,
                  (unsigned long long)first);
    for (uint64_t seed = first; seed < first + count; seed++) {
        play(seed);
    }
}

/* Each of these seeds once found a bug. */
static void regression_seeds_pass(void **state)
{
    static const uint64_t seeds[] = {181, 601, 678, 2022};
    (void)state;
    bool has_seed = given[0] != 1; /* explicit seeds skip this test */
    for (size_t i = 0; !has_seed && i < sizeof seeds / sizeof seeds[0]; i++) {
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
    const struct CMUnitTest tests[] = {cmocka_unit_test(stack_converges_or_reports_the_reason),
                                       cmocka_unit_test(regression_seeds_pass)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
