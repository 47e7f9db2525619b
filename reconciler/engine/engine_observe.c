/* Offers the store's rows to the controllers: first all of them in a listing, then each change.
 * The engine lists again if the history was compacted, a queue overflowed, a Quarantine was created
 * or deleted, or the cluster was resumed. */
#include "reconciler/engine/engine_internal.h"

#include "reconciler/engine/effects/effects.h"
#include "store/pause.h"

enum {
    LIST_STEP = 256,          /* rows listed before yielding: a few milliseconds */
    CLOCK_STEP_MS_MIN = 500,  /* smaller differences between the clocks are not steps */
    CLOCK_UNSTEADY_MS = 5000, /* further steps are expected for this long after one */
    /* A listing delays all namespaces, and a namespace whose share of a queue is full overflows it
     * again during the listing. */
    OVERFLOW_LISTING_INTERVAL_MS = 5 * 60 * 1000,
};

/* Offers an open effect to the effect dispatcher, or enqueues the key that requested a finished
 * effect. */
static void route_effect(struct tt_engine *engine, const struct tt_item *item, uint64_t now)
{
    struct tt_effect_row row;
    if (!tt_effect_read(engine->scratch, item, &row)) {
        return;
    }
    if (row.state == TT_EFFECT_OPEN) {
        tt_effects_offer(engine->config.effects, item->key);
    }
    for (size_t i = 0; row.state == TT_EFFECT_DONE && i < engine->config.controller_count; i++) {
        if (tt_str_eq_c(row.controller, engine->lanes[i].controller->name) &&
            !tt_key_queue_add(engine->lanes[i].queue, row.key, now)) {
            engine->resync_due = true;
        }
    }
    tt_arena_reset(engine->scratch);
}

/* Observes a change of a row that is not an object. */
static void observe_row(struct tt_engine *engine, const struct tt_change *change, uint64_t now)
{
    struct tt_str key = change->item != NULL ? change->item->key : change->prev->key;
    struct tt_str uid;
    if (!tt_effect_key_uid(key, &uid)) {
        return;
    }
    for (size_t i = 0; change->item != NULL && i < engine->config.controller_count; i++) {
        struct tt_controller *controller = engine->lanes[i].controller;
        struct tt_observer observer = {.queue = engine->lanes[i].queue, .now_ms = now};
        if (controller->observe_effect != NULL) {
            controller->observe_effect(controller, uid, &observer);
            engine->resync_due = engine->resync_due || observer.overflow;
        }
    }
    if (engine->config.effects != NULL && change->item != NULL) {
        route_effect(engine, change->item, now);
    } else if (engine->config.effects != NULL) {
        tt_effects_offer(engine->config.effects, key); /* cancels it if it is running */
    }
}

static void observe(struct tt_engine *engine, const struct tt_change *change, uint64_t now)
{
    struct tt_str key = change->item != NULL ? change->item->key : change->prev->key;
    struct tt_object_ref ref;
    if (!tt_key_parse(key, &ref)) {
        observe_row(engine, change, now);
        return;
    }
    /* Every write runs this loop for every controller, so it sets only the fields that differ. */
    struct tt_observer observer = {.change_cache = &engine->change_cache,
                                   .version = engine->seen,
                                   .fanouts = engine->fanouts,
                                   .ns = ref.ns,
                                   .now_ms = now,
                                   .wall_ms = tt_clock_wall_ms(engine->config.clock)};
    tt_crash_enter((struct tt_crash_site){.object = key, .revision = change->revision});
    for (size_t i = 0; i < engine->config.controller_count; i++) {
        const struct tt_quarantine_set *quarantined = &engine->lanes[i].quarantined;
        if (quarantined->objects != NULL && tt_quarantine_hides(quarantined, key)) {
            continue;
        }
        tt_crash_set_controller(engine->lanes[i].controller->name);
        observer.queue = engine->lanes[i].queue;
        tt_controller_observe(engine->lanes[i].controller, change, &ref, &observer);
    }
    tt_crash_leave();
    engine->resync_due = engine->resync_due || observer.overflow;
    tt_change_cache_clear(&engine->change_cache); /* wipes decrypted text now */
}

static void restart_controllers(struct tt_engine *engine, const struct tt_crash_site *unrecorded,
                                uint64_t now)
{
    tt_key_queue_clear(engine->fanouts); /* they borrow the indexes that the reset frees */
    for (size_t i = 0; i < engine->config.controller_count; i++) {
        struct lane *lane = &engine->lanes[i];
        tt_quarantine_set_load(&lane->quarantined, lane->controller, engine->seen, unrecorded);
        tt_controller_reset(lane->controller);
        if (lane->controller->always_key != NULL &&
            !tt_key_queue_add(lane->queue, tt_str_c(lane->controller->always_key), now)) {
            engine->resync_due = true;
        }
    }
}

void engine_set_seen(struct tt_engine *engine, struct tt_version *version)
{
    tt_version_unref(engine->seen);
    engine->seen = version;
}

void engine_resync(struct tt_engine *engine)
{
    /* Read before the version, which then contains the crash if it is no longer unrecorded. */
    struct tt_crash_guard *guard = engine->config.crash_guard;
    const struct tt_crash_site *unrecorded = guard != NULL ? atomic_load(&guard->unrecorded) : NULL;
    struct tt_version *version = tt_store_version(engine->config.store);
    engine_set_seen(engine, version);
    int r = tt_history_seek(version, tt_version_revision(version), &engine->cursor, NULL);
    TT_ASSERT(r == TT_OK); /* the newest revision is never compacted */
    engine->resync_due = false;
    engine->is_paused = tt_version_is_paused(version);
    engine->is_listing = true;
    tt_buf_reset(&engine->listed);
    tt_buf_str(&engine->listed, TT_STR("o/"));
    restart_controllers(engine, unrecorded, now_ms(engine));
}

void engine_list_step(struct tt_engine *engine)
{
    tt_loop_mark(engine->loop, "reconcile: list");
    TT_AUTO(tt_scan) scan = NULL;
    int r = tt_scan_new(engine->seen, tt_buf_view(&engine->listed),
                        TT_STR("t/" TT_EFFECT_TABLE "0"), 0, &scan, NULL);
    TT_ASSERT(r == TT_OK); /* a version's own revision is always readable */
    const struct tt_item *item = NULL;
    uint64_t now = now_ms(engine);
    for (size_t i = 0; i < LIST_STEP && (item = tt_scan_next(scan)) != NULL; i++) {
        const struct tt_change change = {.revision = item->mod_revision, .item = item};
        observe(engine, &change, now);
        tt_buf_reset(&engine->listed);
        tt_buf_str(&engine->listed, item->key);
        tt_buf_char(&engine->listed, '\0'); /* the smallest key after it */
    }
    TT_ASSERT(tt_buf_ok(&engine->listed));
    engine->is_listing = item != NULL;
}

static bool is_listed(const struct tt_engine *engine, const struct tt_change *change)
{
    struct tt_str key = change->item != NULL ? change->item->key : change->prev->key;
    return !engine->is_listing || tt_str_cmp(key, tt_buf_view(&engine->listed)) < 0;
}

static bool needs_listing(const struct tt_change *change)
{
    const struct tt_item *item = change->item != NULL ? change->item : change->prev;
    return (change->item == NULL || change->prev == NULL) &&
           (tt_str_starts(item->key, TT_STR(TT_QUARANTINE_PREFIX)) ||
            tt_str_eq(item->key, TT_STR(TT_PAUSE_KEY)));
}

static void poll_controllers(struct tt_engine *engine, uint64_t now)
{
    for (size_t i = 0; i < engine->config.controller_count; i++) {
        struct tt_controller *controller = engine->lanes[i].controller;
        if (controller->poll != NULL) {
            struct tt_observer observer = {.queue = engine->lanes[i].queue, .now_ms = now};
            controller->poll(controller, engine->seen, &observer);
            engine->resync_due = engine->resync_due || observer.overflow;
        }
    }
}

void engine_follow(struct tt_engine *engine)
{
    if (engine->term == 0) {
        return;
    }
    if (engine->resync_due && !engine->is_listing && now_ms(engine) >= engine->resync_after_ms) {
        engine->resync_after_ms = now_ms(engine) + OVERFLOW_LISTING_INTERVAL_MS;
        engine_resync(engine);
        return;
    }
    tt_loop_mark(engine->loop, "reconcile: follow history");
    struct tt_version *version = tt_store_version(engine->config.store);
    struct tt_history_cursor cursor;
    engine_set_seen(engine, version);
    if (engine->cursor.next_revision <= tt_version_compacted(version) ||
        tt_history_seek(version, engine->cursor.next_revision - 1, &cursor, NULL) != TT_OK) {
        engine_resync(engine);
        return;
    }
    uint64_t now = now_ms(engine);
    struct tt_change change;
    while (tt_history_next(version, &cursor, &change)) {
        if (needs_listing(&change)) {
            engine_resync(engine);
            return;
        }
        if (is_listed(engine, &change)) {
            observe(engine, &change, now);
        }
    }
    engine->cursor = cursor;
    poll_controllers(engine, now);
}

void engine_follow_wall_clock(struct tt_engine *engine)
{
    uint64_t now = now_ms(engine);
    int64_t offset_ms = (int64_t)tt_clock_wall_ms(engine->config.clock) - (int64_t)now;
    int64_t step_ms = offset_ms - engine->clock_offset_ms;
    if (step_ms > -CLOCK_STEP_MS_MIN && step_ms < CLOCK_STEP_MS_MIN) {
        return;
    }
    engine->clock_offset_ms = offset_ms;
    if (step_ms > 0) {
        engine->stepped_ms += (uint64_t)step_ms;
        engine->unsteady_until_ms = now + CLOCK_UNSTEADY_MS;
        for (size_t i = 0; i < engine->config.controller_count; i++) {
            tt_key_queue_advance(engine->lanes[i].queue, (uint64_t)step_ms, now);
        }
    }
}
