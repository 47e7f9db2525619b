/* Drives a test world: observes changes, runs the controllers and commits their writes until no
 * work remains.
 *
 * Ownership: only the world outlives a call.
 * Thread: the test's thread.
 * Errors: cmocka assertions. */
#ifndef TESTS_UNIT_RECONCILER_SETTLE_H
#define TESTS_UNIT_RECONCILER_SETTLE_H

#include "reconciler/engine/effects/effect.h"
#include "tests/unit/reconciler/world.h"

#include "api/admission/review.h"

static inline void world_show_row(struct world *world, struct tt_str key)
{
    struct tt_str uid;
    for (size_t i = 0; tt_effect_key_uid(key, &uid) && i < world->controller_count; i++) {
        struct tt_observer observer = {.queue = world->queues[i], .now_ms = world->now_ms};
        if (world->controllers[i]->observe_effect != NULL) {
            world->controllers[i]->observe_effect(world->controllers[i], uid, &observer);
        }
        assert_false(observer.overflow);
    }
}

static inline void world_show(struct world *world, const struct tt_change *change)
{
    struct tt_object_ref ref;
    struct tt_str key = change->item != NULL ? change->item->key : change->prev->key;
    if (!tt_key_parse(key, &ref)) {
        if (change->item != NULL) {
            world_show_row(world, key);
        }
        return;
    }
    struct tt_change_cache reading = {.arena = world->scratch, .seal = world->seal};
    struct tt_version *version = tt_store_version(world->store);
    for (size_t i = 0; i < world->controller_count; i++) {
        struct tt_observer observer = {.queue = world->queues[i],
                                       .change_cache = &reading,
                                       .version = version,
                                       .now_ms = world->now_ms,
                                       .wall_ms = world_wall(world)};
        tt_controller_observe(world->controllers[i], change, &ref, &observer);
        assert_false(observer.overflow);
    }
    tt_change_cache_clear(&reading);
    tt_version_unref(version);
}

static inline void world_observe(struct world *world)
{
    struct tt_version *version = tt_store_version(world->store);
    struct tt_history_cursor cursor;
    struct tt_change change;
    assert_int_equal(tt_history_seek(version, world->cursor.next_revision - 1, &cursor, NULL), 0);
    while (tt_history_next(version, &cursor, &change)) {
        world_show(world, &change);
    }
    world->cursor = cursor;
    tt_version_unref(version);
}

/* Returns a pass for `key` of controller `i`, set up as the engine would. */
static inline struct tt_pass *world_pass_for(struct world *world, size_t i, struct tt_str key)
{
    struct tt_pass *pass = world_pass(world);
    pass->controller = world->controllers[i]->name;
    pass->key = key;
    return pass;
}

static inline bool world_step(struct world *world, size_t i)
{
    struct tt_str key;
    struct tt_err err;
    tt_err_init(&err);
    world_observe(world); /* as in the engine: observe, then reconcile */
    if (!tt_key_queue_take(world->queues[i], world->now_ms, &key)) {
        return false;
    }
    struct tt_pass *pass = world_pass_for(world, i, key);
    int r = tt_controller_reconcile(world->controllers[i], pass, key, &err);
    /* As in the engine: deleted with its namespace. */
    if (r == TT_EFORBIDDEN && pass->ns_is_terminating) {
        tt_key_queue_done(world->queues[i], key, TT_KEY_DONE, world->now_ms);
        tt_pass_free(pass);
        return true;
    }
    if (r != 0 && r != TT_EBUSY) {
        fail_msg("%s failed to reconcile %.*s: %s", world->controllers[i]->name, TT_STR_ARG(key),
                 tt_err_cause(&err));
    }
    (void)tt_map_remove(world->soon[i], key); /* the key may be absent */
    if (r == 0 && pass->requeue_after_ms > 0 && pass->requeue_after_ms <= WORLD_SOON_MS) {
        assert_int_equal(tt_map_set(world->soon[i], key, world, NULL), 0);
    }
    if (r == TT_EBUSY) {
        assert_true(tt_key_queue_add(world->queues[i], key, world->now_ms));
    } else if (pass->requeue_after_ms > 0) {
        assert_true(
            tt_key_queue_add_at(world->queues[i], key, world->now_ms + pass->requeue_after_ms));
    }
    world_commit(world, pass); /* the pass borrows from the key */
    tt_key_queue_done(world->queues[i], key, TT_KEY_DONE, world->now_ms);
    assert_true(++world->passes < WORLD_PASSES_MAX); /* controllers must converge */
    return true;
}

/* Creates a policy that denies `operation` unless the CEL `condition` is true. A few denials spend
 * the budget of a pass. */
static inline void world_add_costly_policy(struct world *world, const char *operation,
                                           const char *condition)
{
#define WORLD_EIGHT "[1,2,3,4,5,6,7,8]"
    TT_AUTO_FREE char *policy = tt_xasprintf(
        "{\"metadata\":{\"name\":\"p\"},\"spec\":{\"matchConstraints\":{\"resourceRules\":[{"
        "\"apiGroups\":[\"*\"],\"apiVersions\":[\"*\"],\"resources\":[\"*\"],"
        "\"operations\":[\"%s\"]}]},\"validations\":[{\"expression\":\"%s || " WORLD_EIGHT
        ".exists(a, " WORLD_EIGHT ".exists(b, " WORLD_EIGHT ".exists(c, " WORLD_EIGHT
        ".exists(d, " WORLD_EIGHT ".exists(e, e == 0)))))\"}]}}",
        operation, condition);
    world_create(world, "admissionregistration.k8s.io/v1", "ValidatingAdmissionPolicy", "", policy);
    world_create(world, "admissionregistration.k8s.io/v1", "ValidatingAdmissionPolicyBinding", "",
                 "{\"metadata\":{\"name\":\"p\"},\"spec\":{\"policyName\":\"p\","
                 "\"validationActions\":[\"Deny\"]}}");
}

/* Runs one pass of controller `i` with admission policies, which world_step does not load. */
static inline void world_reconcile_with_policies(struct world *world, size_t i, const char *key)
{
    struct tt_webhooks webhooks = {0};
    struct tt_reviews reviews = {0};
    struct tt_pass *pass = world_pass_for(world, i, tt_str_c(key));
    assert_int_equal(tt_webhooks_refresh(&webhooks, pass->version, NULL), 0);
    tt_reviews_begin(&reviews, &webhooks);
    pass->reviews = &reviews;
    int r = tt_controller_reconcile(world->controllers[i], pass, pass->key, NULL);
    assert_true(r == TT_OK || (r == TT_EBUSY && pass->write_count > 0)); /* the engine continues */
    world_commit(world, pass);
    tt_reviews_fini(&reviews);
    tt_webhooks_fini(&webhooks);
}

static inline void world_run(struct world *world)
{
    bool busy = true;
    while (busy) {
        busy = false;
        for (size_t i = 0; i < world->controller_count; i++) {
            busy |= world_step(world, i);
        }
    }
}

/* Asserts that reconciling `key` again writes nothing. Returns the requeue delay in ms, or 0 for
 * none. */
static inline uint64_t world_assert_idle(struct world *world, size_t i, struct tt_str key)
{
    struct tt_err err;
    tt_err_init(&err);
    struct tt_pass *pass = world_pass_for(world, i, key);
    int r = tt_controller_reconcile(world->controllers[i], pass, key, &err);
    (void)r; /* the earlier pass checked the result */
    if (pass->write_count > 0) {
        fail_msg("a change did not wake %s for %.*s", world->controllers[i]->name, TT_STR_ARG(key));
    }
    uint64_t again_ms = pass->requeue_after_ms;
    tt_pass_free(pass);
    return again_ms;
}

/* Asserts that no queued key of controller `i` has work. A key has work if the controller read an
 * object whose change did not wake it. Keys that are about to be requeued anyway are skipped. */
static inline void world_assert_converged(struct world *world, size_t i)
{
    struct tt_str key;
    while (tt_key_queue_take(world->queues[i], world->now_ms, &key)) {
        bool soon = tt_map_get(world->soon[i], key) != NULL;
        uint64_t again_ms = soon ? WORLD_SOON_MS / 2 : world_assert_idle(world, i, key);
        if (again_ms > 0) {
            assert_true(tt_key_queue_add_at(world->queues[i], key, world->now_ms + again_ms));
        }
        tt_key_queue_done(world->queues[i], key, TT_KEY_DONE, world->now_ms);
    }
}

/* Replays every object to the controllers, as a new leader does. */
static inline void world_show_all(struct world *world)
{
    struct tt_version *version = tt_store_version(world->store);
    struct tt_scan *scan = NULL;
    assert_int_equal(tt_scan_new(version, TT_STR("o/"), TT_STR("t/effects0"), 0, &scan, NULL), 0);
    const struct tt_item *item;
    while ((item = tt_scan_next(scan)) != NULL) {
        const struct tt_change change = {.revision = item->mod_revision, .item = item};
        world_show(world, &change);
    }
    tt_scan_free(scan);
    tt_version_unref(version);
}

/* Runs the controllers until no key is ready, without advancing time. Then replays every object, as
 * a new leader would, so that a missed wake-up fails the test of any controller. */
static inline void world_settle(struct world *world)
{
    bool busy = true;
    world->passes = 0;
    while (busy) {
        busy = false;
        for (size_t i = 0; i < world->controller_count; i++) {
            busy |= world_step(world, i);
        }
    }
    world_show_all(world);
    for (size_t i = 0; i < world->controller_count; i++) {
        const char *key = world->controllers[i]->always_key;
        assert_true(key == NULL ||
                    tt_key_queue_add(world->queues[i], tt_str_c(key), world->now_ms));
        world_assert_converged(world, i);
    }
}

/* Steps the wall clock to `offset_ms` from the true time, and reconciles every object. */
static inline void world_set_clock(struct world *world, int64_t offset_ms)
{
    world->wall_offset_ms = offset_ms;
    world->passes = 0;
    world_show_all(world);
    world_run(world);
}

#endif
