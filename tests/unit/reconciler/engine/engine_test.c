/* Tests the engine on its own thread with the direct proposer: it works only while leading, misses
 * no change, and retries failures. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <sched.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include <cmocka.h>

#include "base/loop.h"
#include "base/map.h"
#include "reconciler/engine/engine.h"
#include "reconciler/engine/observer.h"
#include "reconciler/engine/quarantine.h"
#include "store/direct.h"

enum { WAIT_MS_MAX = 60000 }; /* reached only when a test fails */

/* A controller that copies the label "want" of a ConfigMap into its data and records an Event. */
static int reconcile(struct tt_controller *self, struct tt_pass *pass, const struct tt_view *view,
                     struct tt_err *err)
{
    (void)self;
    struct tt_object object;
    struct tt_str want = tt_view_str(view, "metadata.labels.want");
    if (tt_str_eq(want, tt_view_str(view, "data.have"))) {
        return 0; /* the controller's own write, observed again */
    }
    int r = tt_pass_edit(pass, view, &object, err);
    if (r != 0) {
        return r;
    }
    assert_true(tt_json_set_str(object.doc, object.root, "data.have", want));
    tt_pass_event(pass, view, TT_EVENT_NORMAL, "Copied", "Copied the value %.*s", TT_STR_ARG(want));
    return tt_pass_update(pass, view, &object, TT_PART_MAIN, err);
}

/* A controller that always has more work than it can finish. */
static void enqueue_many(struct tt_controller *self, const struct tt_change *change,
                         const struct tt_object_ref *ref, struct tt_observer *observer)
{
    char name[32];
    (void)self;
    (void)change;
    for (int i = 0; i < 5000 && tt_str_eq(ref->resource, TT_STR("configmaps")); i++) {
        (void)snprintf(name, sizeof name, "%d", i);
        tt_observe_add(observer, tt_str_c(name), 0);
    }
}

static int reconcile_again(struct tt_controller *self, struct tt_pass *pass, struct tt_str key,
                           struct tt_err *err)
{
    (void)self;
    (void)key;
    (void)err;
    pass->requeue_after_ms = 1;
    return 0;
}

enum { OTHERS = 30 }; /* controllers besides the copying one */

struct fixture {
    struct tt_store *store;
    struct tt_direct *direct;
    struct tt_proposer undoing; /* replaces the direct one if `propose` is set */
    bool has_undone;
    struct tt_registry *registry;
    struct tt_controller controller;
    struct tt_controller busy;
    /* OTHERS times the busy controller, then the copying one. */
    struct tt_controller *controllers[OTHERS + 1];
    size_t first;              /* index of the first controller to use */
    size_t count;              /* controllers to use; 0: all from `first` */
    uint32_t sync_interval_ms; /* as in the engine's config */
    struct tt_engine *engine;
    struct tt_loop *loop; /* for the test's proposals; never run */
    struct tt_propose_op ops[128];
    size_t op_count;
    _Atomic size_t effects_observed; /* effects of uid "u" that were observed */
    _Atomic size_t dense_observed;   /* changes of the object "a" that could be parsed */
    size_t flood_count;              /* keys that `flood` has added */
    atomic_bool has_overflowed;      /* because of `flood` */
    _Atomic size_t listing_count;
};

static void ignore(struct tt_propose_op *op)
{
    (void)op;
}

static int setup(void **state)
{
    struct fixture *f = TT_NEW(struct fixture);
    f->store = tt_store_new();
    f->direct = tt_direct_new(f->store, tt_clock_real());
    assert_int_equal(tt_registry_new(&f->registry, NULL), 0);
    f->controller = (struct tt_controller){
        .name = "copy", .resource = {.plural = "configmaps"}, .reconcile_object = reconcile};
    f->busy = (struct tt_controller){
        .name = "busy", .observe = enqueue_many, .reconcile = reconcile_again};
    for (size_t i = 0; i < OTHERS; i++) {
        f->controllers[i] = &f->busy;
    }
    f->controllers[OTHERS] = &f->controller;
    f->first = OTHERS;
    const struct tt_loop_config loop = {.name = "test", .mailbox_max = 64};
    f->loop = tt_loop_new(&loop, NULL);
    *state = f;
    return 0;
}

static void start(struct fixture *f)
{
    const struct tt_engine_config config = {
        .store = f->store,
        .proposer = f->undoing.propose != NULL ? &f->undoing : tt_direct_proposer(f->direct),
        .cluster = tt_direct_cluster(f->direct),
        .registry = f->registry,
        .clock = tt_clock_real(),
        .actor = TT_STR("test"),
        .controllers = f->controllers + f->first,
        .controller_count = f->count ? f->count : OTHERS + 1 - f->first,
        .sync_interval_ms = f->sync_interval_ms};
    assert_int_equal(tt_engine_new(&config, &f->engine, NULL), 0);
}

static int teardown(void **state)
{
    struct fixture *f = *state;
    tt_engine_free(f->engine);
    tt_direct_free(f->direct);
    tt_loop_free(f->loop);
    tt_registry_free(f->registry);
    tt_store_free(f->store);
    tt_free(f);
    return 0;
}

static void commit(struct fixture *f, const struct tt_txn_op *writes, size_t count)
{
    const struct tt_txn txn = {.ops = writes, .op_count = count, .actor = TT_STR("test")};
    assert_true(f->op_count < sizeof f->ops / sizeof f->ops[0]);
    struct tt_propose_op *propose = &f->ops[f->op_count++];
    *propose = (struct tt_propose_op){.reply = tt_loop_mailbox(f->loop), .done = ignore};
    assert_int_equal(tt_txn_encode(&txn, &propose->command, NULL), 0);
    struct tt_proposer *proposer = tt_direct_proposer(f->direct);
    assert_int_equal(proposer->propose(proposer, propose), 0);
}

static struct tt_txn_op put_op(const char *key, const char *json)
{
    const char *at = strstr(json, "\"metadata\":{") + strlen("\"metadata\":{");
    return (struct tt_txn_op){.kind = TT_OP_PUT,
                              .key = tt_str_c(key),
                              .value = {.codec = TT_CODEC_JSON,
                                        .splice = (uint32_t)(at - json),
                                        .bytes = tt_str_c(json)}};
}

static void put_json(struct fixture *f, const char *key, const char *json)
{
    const struct tt_txn_op op = put_op(key, json);
    commit(f, &op, 1);
}

enum { KEY_SIZE = 128, JSON_SIZE = 512 };

static void format_config_map(const char *name, const char *want, char key[KEY_SIZE],
                              char json[JSON_SIZE])
{
    (void)snprintf(key, KEY_SIZE, "o/core/configmaps/default/%s", name);
    (void)snprintf(json, JSON_SIZE,
                   "{\"kind\":\"ConfigMap\",\"apiVersion\":\"v1\",\"metadata\":{\"name\":\"%s\","
                   "\"namespace\":\"default\",\"uid\":\"u\",\"labels\":{\"want\":\"%s\"}}}",
                   name, want);
}

static void put(struct fixture *f, const char *name, const char *want)
{
    char key[KEY_SIZE];
    char json[JSON_SIZE];
    format_config_map(name, want, key, json);
    put_json(f, key, json);
}

static bool has(struct fixture *f, const char *name, const char *want)
{
    char key[128];
    char text[64];
    (void)snprintf(key, sizeof key, "o/core/configmaps/default/%s", name);
    (void)snprintf(text, sizeof text, "\"have\":\"%s\"", want);
    TT_AUTO(tt_version) version = tt_store_version(f->store);
    const struct tt_item *item = tt_version_get(version, tt_str_c(key));
    return item != NULL && tt_str_find_str(item->value.bytes, tt_str_c(text)) >= 0;
}

/* Waits until the ConfigMap's data equals `want`, yielding to the engine's thread. Returns false on
 * timeout. */
static bool wait_for_copy(struct fixture *f, const char *name, const char *want)
{
    uint64_t until = tt_clock_ms(tt_clock_real()) + WAIT_MS_MAX;
    while (!has(f, name, want)) {
        if (tt_clock_ms(tt_clock_real()) > until) {
            return false;
        }
        (void)sched_yield();
    }
    return true;
}

static void objects_from_before_leadership_are_reconciled(void **state)
{
    struct fixture *f = *state;
    put(f, "early", "x");
    start(f);
    assert_true(wait_for_copy(f, "early", "x"));
}

static int copy_ticks(struct tt_controller *self, struct tt_pass *pass, const struct tt_view *view,
                      struct tt_err *err)
{
    return tt_str_eq_c(view->ref.name, "tick") ? reconcile(self, pass, view, err) : 0;
}

static void controller_waits_for_custom_kinds(void **state)
{
    struct fixture *f = *state;
    f->controller.needs_all_kinds = true;
    f->busy = (struct tt_controller){
        .name = "other", .resource = {.plural = "configmaps"}, .reconcile_object = copy_ticks};
    f->first = OTHERS - 1;
    tt_store_mark(f->store, TT_MARK_DEFINITIONS, TT_STR("o/core/configmaps/default/a"));
    put(f, "a", "x");
    start(f);
    for (char want[] = "0"; want[0] < '4'; want[0]++) {
        put(f, "tick", want);
        assert_true(wait_for_copy(f, "tick", want));
    }
    assert_false(has(f, "a", "x"));
    tt_registry_define(f->registry, NULL, 0, UINT32_MAX);
    assert_true(wait_for_copy(f, "a", "x"));
}

/* Stores a Quarantine as a version without scopes leaves it. */
static void put_quarantine(struct fixture *f, const char *name, const char *spec)
{
    char key[KEY_SIZE];
    char json[JSON_SIZE];
    (void)snprintf(key, sizeof key, TT_QUARANTINE_PREFIX "/%s", name);
    (void)snprintf(json, sizeof json,
                   "{\"metadata\":{\"name\":\"%s\"},\"spec\":{%s},"
                   "\"status\":{\"lastReportTime\":\"2027-01-01T00:00:00Z\"}}",
                   name, spec);
    put_json(f, key, json);
}

static void quarantined_objects_wait_for_their_release(void **state)
{
    struct fixture *f = *state;
    f->controller.runs_max = 1; /* commits follow the order of the keys */
    put_quarantine(f, "a", "\"controller\":\"copy\",\"key\":\"default/a\"");
    put_quarantine(f, "b",
                   "\"controller\":\"copy\",\"object\":{\"resource\":\"configmaps\","
                   "\"namespace\":\"default\",\"name\":\"b\"}");
    put_quarantine(f, "c", "\"controller\":\"other\",\"key\":\"default/c\"");
    put(f, "a", "1");
    put(f, "b", "1");
    put(f, "c", "1");
    start(f);
    assert_true(wait_for_copy(f, "c", "1"));
    assert_false(has(f, "a", "1") || has(f, "b", "1"));
    const struct tt_txn_op releases[] = {
        {.kind = TT_OP_DELETE, .key = TT_STR(TT_QUARANTINE_PREFIX "/a")},
        {.kind = TT_OP_DELETE, .key = TT_STR(TT_QUARANTINE_PREFIX "/b")}};
    commit(f, releases, 2);
    assert_true(wait_for_copy(f, "a", "1") && wait_for_copy(f, "b", "1"));
}

static void changes_are_followed(void **state)
{
    struct fixture *f = *state;
    start(f);
    put(f, "a", "1");
    assert_true(wait_for_copy(f, "a", "1"));
    put(f, "a", "2");
    assert_true(wait_for_copy(f, "a", "2"));
}

/* Parses the previous state first, as most observers do. */
static bool is_readable(const struct tt_change *change, const struct tt_object_ref *ref,
                        struct tt_observer *observer)
{
    struct tt_view view;
    (void)ref;
    return (change->prev == NULL || tt_observe_view(observer, change->prev, &view)) &&
           tt_observe_view(observer, change->item, &view);
}

/* Writes an object of nearly the maximum size. Single digits take the most memory to parse. */
static void put_dense(struct fixture *f)
{
    TT_AUTO_BUF struct tt_buf json;
    tt_buf_init(&json, TT_OBJECT_SIZE_MAX);
    tt_buf_c(&json, "{\"kind\":\"ConfigMap\",\"apiVersion\":\"v1\",\"metadata\":{\"name\":\"a\","
                    "\"labels\":{\"want\":\"1\"}},\"data\":{\"have\":\"1\"},\"digits\":[0");
    while (json.len < TT_OBJECT_SIZE_MAX - JSON_SIZE) {
        tt_buf_c(&json, ",0");
    }
    tt_buf_c(&json, "]}");
    put_json(f, "o/core/configmaps/default/a", json.ptr);
}

static void count_readable(struct tt_controller *self, const struct tt_change *change,
                           const struct tt_object_ref *ref, struct tt_observer *observer)
{
    TT_CONTAINER_OF(self, struct fixture, controller)->dense_observed +=
        tt_str_eq_c(ref->name, "a") && is_readable(change, ref, observer);
}

static void both_sides_of_a_change_of_a_dense_object_are_parsed(void **state)
{
    struct fixture *f = *state;
    f->controller.observe = count_readable;
    start(f);
    put(f, "before", "1");
    assert_true(wait_for_copy(f, "before", "1"));
    put_dense(f);
    put_dense(f);
    put(f, "after", "1");
    assert_true(wait_for_copy(f, "after", "1"));
    assert_int_equal(f->dense_observed, 2);
}

/* Adds delayed keys of the namespace "tenant" until the queue rejects one. */
static void flood(struct tt_controller *self, const struct tt_change *change,
                  const struct tt_object_ref *ref, struct tt_observer *observer)
{
    struct fixture *f = TT_CONTAINER_OF(self, struct fixture, controller);
    char key[32];
    (void)change;
    while (tt_str_eq_c(ref->name, "flood") && !observer->overflow) {
        (void)snprintf(key, sizeof key, "tenant/%zu", f->flood_count++);
        tt_observe_add(observer, tt_str_c(key), 3600 * 1000);
    }
    atomic_store(&f->has_overflowed, f->flood_count > 0);
}

static void count_listing(struct tt_controller *self)
{
    atomic_fetch_add(&TT_CONTAINER_OF(self, struct fixture, controller)->listing_count, 1);
}

static void overflow_of_one_namespace_does_not_stall_others(void **state)
{
    static const char *const names[] = {"a", "b", "c", "d"};
    struct fixture *f = *state;
    f->controller.observe = flood;
    f->controller.reset = count_listing;
    put(f, "flood", "1");
    start(f);
    while (!atomic_load(&f->has_overflowed)) {
        (void)sched_yield();
    }
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        put(f, names[i], "1");
        assert_true(wait_for_copy(f, names[i], "1"));
    }
    assert_int_equal(atomic_load(&f->listing_count), 2); /* the first, and one for the overflow */
}

static void changes_during_the_sync_interval_are_observed(void **state)
{
    struct fixture *f = *state;
    f->sync_interval_ms = 20;
    start(f);
    char want[16];
    for (int i = 0; i < 50; i++) { /* during, at the end of and after an interval */
        (void)snprintf(want, sizeof want, "%d", i);
        put(f, "a", want);
        assert_true(wait_for_copy(f, "a", want));
    }
}

static void count_effect(struct tt_controller *self, struct tt_str uid,
                         struct tt_observer *observer)
{
    (void)observer;
    TT_CONTAINER_OF(self, struct fixture, controller)->effects_observed += tt_str_eq_c(uid, "u");
}

static bool wait_for_effect(struct fixture *f, const char *key, size_t count)
{
    uint64_t until = tt_clock_ms(tt_clock_real()) + WAIT_MS_MAX;
    const struct tt_txn_op row = {.kind = TT_OP_PUT,
                                  .key = tt_str_c(key),
                                  .value = {.codec = TT_CODEC_JSON, .bytes = TT_STR("{}")}};
    commit(f, &row, 1);
    if (f->engine == NULL) {
        start(f);
    }
    while (f->effects_observed < count && tt_clock_ms(tt_clock_real()) < until) {
        (void)sched_yield();
    }
    return f->effects_observed == count;
}

static void change_after_unrelated_traffic_is_observed(void **state)
{
    struct fixture *f = *state;
    f->controller.observe_effect = count_effect;
    for (size_t i = 1; i <= 100; i++) { /* enough versions without work to throttle the engine */
        assert_true(wait_for_effect(f, "t/effects/u.early", i));
    }
    put(f, "a", "1");
    assert_true(wait_for_copy(f, "a", "1"));
}

static void listed_and_new_effects_are_observed(void **state)
{
    struct fixture *f = *state;
    f->controller.observe_effect = count_effect;
    assert_true(wait_for_effect(f, "t/effects/u.early", 1));
    assert_true(wait_for_effect(f, "t/effects/u.late", 2));
}

static void work_resumes_in_a_new_term(void **state)
{
    struct fixture *f = *state;
    start(f);
    put(f, "sync", "1");
    assert_true(wait_for_copy(f, "sync", "1"));
    tt_direct_lead(f->direct, false);
    tt_direct_lead(f->direct, true); /* a new term lists everything again */
    put(f, "b", "1");
    assert_true(wait_for_copy(f, "b", "1"));
}

static void a_failed_commit_is_tried_again(void **state)
{
    struct fixture *f = *state;
    put(f, "c", "1");
    tt_direct_fail_next(f->direct, 3, TT_EUNAVAILABLE);
    start(f);
    assert_true(wait_for_copy(f, "c", "1"));
}

static void busy_controller_does_not_starve_others(void **state)
{
    struct fixture *f = *state;
    f->first = 0;
    put(f, "a", "1");
    start(f);
    assert_true(wait_for_copy(f, "a", "1"));
    put(f, "a", "2");
    assert_true(wait_for_copy(f, "a", "2"));
}

/* A controller that caches the ConfigMaps it observes, and so must see all of them before it
 * reconciles. */
struct keeper {
    struct tt_controller base;
    struct tt_map *keys;     /* names of the existing ConfigMaps */
    _Atomic size_t complete; /* cache size at its first reconcile; 0: none yet */
    _Atomic size_t early;    /* cache size at the first copy */
    _Atomic size_t reset_count, change_count;
    _Atomic bool is_held, is_holding; /* blocks the engine in a pass; such a pass has begun */
    _Atomic bool is_wrong;            /* saw a duplicate or an unknown object */
};

static void keeper_reset(struct tt_controller *base)
{
    struct keeper *keeper = TT_CONTAINER_OF(base, struct keeper, base);
    keeper->reset_count++;
    tt_map_free(keeper->keys);
    keeper->keys = tt_map_new(1 << 20, NULL);
}

static void keeper_observe(struct tt_controller *base, const struct tt_change *change,
                           const struct tt_object_ref *ref, struct tt_observer *observer)
{
    struct keeper *keeper = TT_CONTAINER_OF(base, struct keeper, base);
    if (!tt_str_eq(ref->resource, TT_STR("configmaps"))) {
        return;
    }
    keeper->change_count++;
    bool is_known = tt_map_get(keeper->keys, ref->name) != NULL;
    if (is_known != (change->prev != NULL)) {
        keeper->is_wrong = true;
    }
    if (change->item != NULL) {
        assert_int_equal(tt_map_set(keeper->keys, ref->name, keeper, NULL), 0);
    } else {
        (void)tt_map_remove(keeper->keys, ref->name);
    }
    tt_observe_add(observer, TT_STR("all"), 0);
}

static int reconcile_keeper(struct tt_controller *base, struct tt_pass *pass, struct tt_str key,
                            struct tt_err *err)
{
    struct keeper *keeper = TT_CONTAINER_OF(base, struct keeper, base);
    (void)pass;
    (void)key;
    (void)err;
    while (keeper->is_held) {
        keeper->is_holding = true;
        (void)sched_yield();
    }
    keeper->complete = keeper->complete > 0 ? keeper->complete : tt_map_count(keeper->keys);
    return 0;
}

/* The copying controller, extended to record how far the caching controller has got. */
struct early_copy {
    struct tt_controller base;
    struct keeper *keeper;
};

static int reconcile_early(struct tt_controller *base, struct tt_pass *pass,
                           const struct tt_view *view, struct tt_err *err)
{
    struct keeper *keeper = TT_CONTAINER_OF(base, struct early_copy, base)->keeper;
    keeper->early = keeper->early > 0 ? keeper->early : tt_map_count(keeper->keys);
    return reconcile(base, pass, view, err);
}

/* Creates the ConfigMaps "m0000", "m0001", ... with the label want=x. */
static void put_many(struct fixture *f, int count)
{
    enum { BATCH = 100 };
    static char keys[BATCH][KEY_SIZE];
    static char json[BATCH][JSON_SIZE];
    struct tt_txn_op writes[BATCH];
    char name[16];
    for (int i = 0; i < count; i++) {
        int at = i % BATCH;
        (void)snprintf(name, sizeof name, "m%04d", i);
        format_config_map(name, "x", keys[at], json[at]);
        writes[at] = put_op(keys[at], json[at]);
        if (at == BATCH - 1 || i == count - 1) {
            commit(f, writes, (size_t)at + 1);
        }
    }
}

static void incremental_listing_lets_other_controllers_run(void **state)
{
    enum { EXISTING = 3000, MORE = 8 };
    struct fixture *f = *state;
    struct keeper keeper = {.base = {.name = "keeper",
                                     .reset = keeper_reset,
                                     .observe = keeper_observe,
                                     .reconcile = reconcile_keeper}};
    struct early_copy copy = {.base = {.name = "copy",
                                       .resource = {.plural = "configmaps"},
                                       .reconcile_object = reconcile_early},
                              .keeper = &keeper};
    char name[16];
    put_many(f, EXISTING);
    f->controllers[0] = &keeper.base;
    f->controllers[1] = &copy.base;
    f->first = 0;
    f->count = 2;
    start(f);
    for (int i = 0; i < MORE; i++) { /* during the list, on both sides of its cursor */
        (void)snprintf(name, sizeof name, i % 2 == 0 ? "a%d" : "z%d", i);
        put(f, name, "y");
    }
    assert_true(wait_for_copy(f, "m0000", "x"));
    assert_true(wait_for_copy(f, "a0", "y"));
    assert_true(wait_for_copy(f, "z7", "y"));
    assert_true(wait_for_copy(f, "m2999", "x"));
    tt_engine_free(f->engine);
    f->engine = NULL;
    assert_true(keeper.early > 0 && keeper.early < EXISTING);
    assert_true(keeper.complete >= EXISTING);
    assert_false(keeper.is_wrong);
    assert_int_equal(tt_map_count(keeper.keys), EXISTING + MORE);
    tt_map_free(keeper.keys);
}

static void delete_key(struct fixture *f, const char *key)
{
    const struct tt_txn_op op = {.kind = TT_OP_DELETE, .key = tt_str_c(key)};
    commit(f, &op, 1);
}

static void compact(struct fixture *f)
{
    TT_AUTO(tt_version) version = tt_store_version(f->store);
    struct tt_proposer *proposer = tt_direct_proposer(f->direct);
    struct tt_propose_op *op = &f->ops[f->op_count++];
    *op = (struct tt_propose_op){.command = tt_command_compact(tt_version_revision(version)),
                                 .reply = tt_loop_mailbox(f->loop),
                                 .done = ignore};
    assert_int_equal(proposer->propose(proposer, op), 0);
}

static void compacted_changes_are_observed_without_a_listing(void **state)
{
    static const char *const names[] = {"deleted", "kept", "recreated", "updated"};
    struct fixture *f = *state;
    struct keeper keeper = {.base = {.name = "keeper",
                                     .reset = keeper_reset,
                                     .observe = keeper_observe,
                                     .reconcile = reconcile_keeper},
                            .is_held = true};
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        put(f, names[i], "");
    }
    f->controllers[f->first = OTHERS - 1] = &keeper.base;
    start(f);
    while (!keeper.is_holding) {
        (void)sched_yield();
    }
    delete_key(f, "o/core/configmaps/default/deleted");
    delete_key(f, "o/core/configmaps/default/recreated");
    put(f, "recreated", "");
    put(f, "added", "");
    put(f, "updated", "1");
    put(f, "updated", "2");
    compact(f);
    keeper.is_held = false;
    assert_true(wait_for_copy(f, "updated", "2"));
    tt_engine_free(TT_TAKE(f->engine));
    assert_int_equal(keeper.reset_count, 1);
    assert_false(keeper.is_wrong);
    assert_in_range(keeper.change_count, 4 + 5, 4 + 6); /* the copy may be observed too */
    assert_int_equal(tt_map_count(keeper.keys), 4);
    assert_null(tt_map_get(keeper.keys, TT_STR("deleted")));
    tt_map_free(keeper.keys);
}

/* Commits the proposal. Overwrites the first one and compacts the history before it completes. */
static int propose_and_undo(struct tt_proposer *self, struct tt_propose_op *op)
{
    struct fixture *f = TT_CONTAINER_OF(self, struct fixture, undoing);
    struct tt_proposer *direct = tt_direct_proposer(f->direct);
    int r = direct->propose(direct, op);
    if (!f->has_undone) {
        f->has_undone = true;
        put(f, "a", "2");
        compact(f);
    }
    return r;
}

static void key_whose_commit_was_compacted_is_reconciled_again(void **state)
{
    struct fixture *f = *state;
    f->undoing.propose = propose_and_undo;
    f->controller.resource.predicate = tt_predicate_created;
    put(f, "a", "1");
    start(f);
    assert_true(wait_for_copy(f, "a", "2"));
}

/* A controller whose passes are slow until the keeper has seen all objects. */
struct slow {
    struct tt_controller base;
    struct keeper *keeper;
    size_t pass_count;
};

static int reconcile_slowly(struct tt_controller *base, struct tt_pass *pass,
                            const struct tt_view *view, struct tt_err *err)
{
    struct slow *slow = TT_CONTAINER_OF(base, struct slow, base);
    const struct timespec duration = {.tv_nsec = 100000000};
    (void)pass, (void)view, (void)err;
    if (slow->keeper->complete == 0) {
        slow->pass_count++;
        (void)nanosleep(&duration, NULL);
    }
    return 0;
}

static void slow_passes_do_not_prolong_a_listing(void **state)
{
    struct fixture *f = *state;
    struct keeper keeper = {.base = {.name = "keeper",
                                     .reset = keeper_reset,
                                     .observe = keeper_observe,
                                     .reconcile = reconcile_keeper}};
    struct slow slow = {.base = {.name = "slow",
                                 .resource = {.plural = "configmaps"},
                                 .reconcile_object = reconcile_slowly},
                        .keeper = &keeper};
    put_many(f, 8000); /* 32 steps of the minimum size */
    f->controllers[0] = &keeper.base;
    f->controllers[1] = &slow.base;
    f->first = 0;
    f->count = 2;
    start(f);
    while (keeper.complete == 0) {
        (void)sched_yield();
    }
    tt_engine_free(TT_TAKE(f->engine));
    assert_in_range(slow.pass_count, 0, 16);
    tt_map_free(keeper.keys);
}

/* Reports whether a stored Event about the ConfigMap `name` contains both `message` and `more`. */
static bool has_event(struct tt_version *version, const char *name, const char *message,
                      const char *more)
{
    char text[64];
    (void)snprintf(text, sizeof text, "o/core/events/default/%s.", name);
    TT_AUTO(tt_scan) scan = NULL;
    assert_int_equal(
        tt_scan_new(version, tt_str_c(text), TT_STR("o/core/events/default0"), 0, &scan, NULL), 0);
    const struct tt_item *item;
    while ((item = tt_scan_next(scan)) != NULL && tt_str_starts(item->key, tt_str_c(text))) {
        if (tt_str_find_str(item->value.bytes, tt_str_c(message)) >= 0 &&
            tt_str_find_str(item->value.bytes, tt_str_c(more)) >= 0) {
            return true;
        }
    }
    return false;
}

static bool wait_for_event(struct fixture *f, const char *name, const char *message,
                           const char *more)
{
    uint64_t until = tt_clock_ms(tt_clock_real()) + WAIT_MS_MAX;
    bool found = false;
    while (!found && tt_clock_ms(tt_clock_real()) < until) {
        TT_AUTO(tt_version) version = tt_store_version(f->store);
        found = has_event(version, name, message, more);
        (void)sched_yield();
    }
    return found;
}

static void events_of_a_committed_pass_are_recorded(void **state)
{
    struct fixture *f = *state;
    f->controller.component = "copier";
    start(f);
    put(f, "nowhere", "x"); /* no namespace, so the Event is dropped */
    assert_true(wait_for_copy(f, "nowhere", "x"));
    uint64_t until = tt_clock_ms(tt_clock_real()) + WAIT_MS_MAX;
    while (tt_engine_event_stats(f->engine).dropped == 0 && tt_clock_ms(tt_clock_real()) < until) {
        (void)sched_yield();
    }
    assert_true(tt_engine_event_stats(f->engine).dropped > 0);
    put_json(f, "o/core/namespaces//default",
             "{\"kind\":\"Namespace\",\"apiVersion\":\"v1\",\"metadata\":{\"name\":\"default\","
             "\"uid\":\"u\"}}");
    put(f, "a", "1");
    static const char message[] = "\"message\":\"Copied the value 1\"";
    assert_true(wait_for_event(f, "a", message, "\"source\":{\"component\":\"copier\"}"));
    assert_true(wait_for_event(f, "a", message, "\"count\":1,"));
    put(f, "a", "2"); /* changing back increments the first Event's count */
    assert_true(wait_for_copy(f, "a", "2"));
    put(f, "a", "1");
    assert_true(wait_for_event(f, "a", message, "\"count\":2,"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(objects_from_before_leadership_are_reconciled, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(quarantined_objects_wait_for_their_release, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(changes_are_followed, setup, teardown),
        cmocka_unit_test_setup_teardown(both_sides_of_a_change_of_a_dense_object_are_parsed, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(overflow_of_one_namespace_does_not_stall_others, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(changes_during_the_sync_interval_are_observed, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(change_after_unrelated_traffic_is_observed, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(listed_and_new_effects_are_observed, setup, teardown),
        cmocka_unit_test_setup_teardown(controller_waits_for_custom_kinds, setup, teardown),
        cmocka_unit_test_setup_teardown(work_resumes_in_a_new_term, setup, teardown),
        cmocka_unit_test_setup_teardown(a_failed_commit_is_tried_again, setup, teardown),
        cmocka_unit_test_setup_teardown(busy_controller_does_not_starve_others, setup, teardown),
        cmocka_unit_test_setup_teardown(incremental_listing_lets_other_controllers_run, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(compacted_changes_are_observed_without_a_listing, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(key_whose_commit_was_compacted_is_reconciled_again, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(slow_passes_do_not_prolong_a_listing, setup, teardown),
        cmocka_unit_test_setup_teardown(events_of_a_committed_pass_are_recorded, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
