/* How a world moves: changes are observed, plans run and are committed until nothing is left to do.
 *
 * Ownership: nothing outlives a call but the world. Thread: the test's. Errors: assertions of
 * cmocka. */
#ifndef TESTS_UNIT_RECONCILER_SETTLE_H
#define TESTS_UNIT_RECONCILER_SETTLE_H

#include "reconciler/engine/effects/effect.h"
#include "tests/unit/reconciler/world.h"

static inline void world_show_row(struct world *world, struct tt_str key)
{
    struct tt_str uid;
    for (size_t i = 0; tt_effect_about(key, &uid) && i < world->controller_count; i++) {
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
    struct tt_reading reading = {.arena = world->scratch, .seal = world->seal};
    struct tt_version *version = tt_store_version(world->store);
    for (size_t i = 0; i < world->controller_count; i++) {
        struct tt_observer observer = {.queue = world->queues[i],
                                       .reading = &reading,
                                       .version = version,
                                       .now_ms = world->now_ms,
                                       .wall_ms = world->now_ms};
        tt_controller_observe(world->controllers[i], change, &ref, &observer);
        assert_false(observer.overflow);
    }
    tt_reading_end(&reading);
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

/* A pass for a controller's key, as the engine makes it. */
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
    world_observe(world); /* a plan reads what was observed, as the engine has it */
    if (!tt_key_queue_take(world->queues[i], world->now_ms, &key)) {
        return false;
    }
    struct tt_pass *pass = world_pass_for(world, i, key);
    int r = tt_controller_reconcile(world->controllers[i], pass, key, &err);
    if (r == TT_EFORBIDDEN && pass->ns_is_ending) { /* as the engine does: it goes with it */
        tt_key_queue_done(world->queues[i], key, TT_KEY_DONE, world->now_ms);
        tt_pass_free(pass);
        return true;
    }
    if (r != 0 && r != TT_EBUSY) {
        fail_msg("%s plans %.*s: %s", world->controllers[i]->name, TT_STR_ARG(key),
                 tt_err_cause(&err));
    }
    (void)tt_map_remove(world->soon[i], key); /* it may not be there */
    if (r == 0 && pass->requeue_after_ms > 0 && pass->requeue_after_ms <= WORLD_SOON_MS) {
        assert_int_equal(tt_map_set(world->soon[i], key, world, NULL), 0);
    }
    if (r == TT_EBUSY) {
        assert_true(tt_key_queue_add(world->queues[i], key, world->now_ms));
    } else if (pass->requeue_after_ms > 0) {
        assert_true(
            tt_key_queue_add_at(world->queues[i], key, world->now_ms + pass->requeue_after_ms));
    }
    tt_key_queue_done(world->queues[i], key, TT_KEY_DONE, world->now_ms);
    world_commit(world, pass);
    assert_true(++world->passes < WORLD_PASSES_MAX); /* plans must come to rest */
    return true;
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

/* A key that was observed anew has no work; returns when it is planned again, 0: never. */
static inline uint64_t world_assert_idle(struct world *world, size_t i, struct tt_str key)
{
    struct tt_err err;
    tt_err_init(&err);
    struct tt_pass *pass = world_pass_for(world, i, key);
    int r = tt_controller_reconcile(world->controllers[i], pass, key, &err);
    (void)r; /* it did before */
    if (pass->write_count > 0) {
        fail_msg("a change did not wake %s for %.*s", world->controllers[i]->name, TT_STR_ARG(key));
    }
    uint64_t again_ms = pass->requeue_after_ms;
    tt_pass_free(pass);
    return again_ms;
}

/* Had a plan read something whose change did not wake it, it would have work now. Keys that are
 * looked at again in a moment anyway do not count. */
static inline void world_assert_still(struct world *world, size_t i)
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

/* Everything is looked at anew, as a new leader does. */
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

/* Until no controller has a ready key; time stands still. Then everything is looked at anew, as a
 * new leader would, so that no test of any reconciler passes with a wake-up forgotten. */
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
        world_assert_still(world, i);
    }
}

#endif
