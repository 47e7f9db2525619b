/* Offers the store's rows to the controllers: first all of them in a listing, then each change.
 * If changes were compacted before they were observed, it offers the differences between the two
 * versions instead (ADR 0556). The engine lists again if a queue overflowed, a Quarantine was
 * created, changed or deleted, or the cluster was resumed. */
#include "reconciler/engine/engine_internal.h"

#include "base/clock_filter.h"
#include "base/intmath.h"
#include "reconciler/engine/effects/effects.h"
#include "reconciler/engine/fanout/fanout.h"
#include "store/pause.h"

/* The range of the observed rows: objects, then effects. */
#define ROWS_FROM "o/"
#define ROWS_TO   "t/" TT_EFFECT_TABLE "0"

enum {
    LIST_STEP = 256,          /* rows listed before yielding: a few milliseconds */
    TURN_MS_MAX = 1000,       /* limits a turn that makes up for the time of other work */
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

/* Attributes a crash to the whole controller. */
static void enter_controller(const struct tt_engine *engine, const struct tt_controller *controller)
{
    tt_crash_enter((struct tt_crash_site){.controller = controller->name,
                                          .key = TT_STR(TT_QUARANTINE_ANY_KEY),
                                          .revision = tt_version_revision(engine->seen)});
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
        if (controller->observe_effect != NULL && !engine->lanes[i].quarantined.is_paused) {
            enter_controller(engine, controller);
            controller->observe_effect(controller, uid, &observer);
            tt_crash_leave();
            engine->resync_due = engine->resync_due || observer.overflow;
        }
    }
    if (engine->config.effects != NULL && change->item != NULL) {
        route_effect(engine, change->item, now);
    } else if (engine->config.effects != NULL) {
        tt_effects_offer(engine->config.effects, key); /* cancels it if it is running */
    }
}

static bool is_hidden(const struct lane *lane, const struct tt_change *change, struct tt_str key,
                      const struct tt_object_ref *ref, struct tt_observer *observer)
{
    const struct tt_controller *controller = lane->controller;
    return tt_quarantine_hides(&lane->quarantined, key) ||
           (tt_quarantine_hides_namespace(&lane->quarantined, ref->ns) &&
            (controller->needs_change == NULL || !controller->needs_change(change, ref, observer)));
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
        tt_crash_set_controller(engine->lanes[i].controller->name);
        if (engine->lanes[i].quarantined.hides_any &&
            is_hidden(&engine->lanes[i], change, key, &ref, &observer)) {
            continue;
        }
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
        tt_quarantine_record_downtime(&lane->quarantined, tt_clock_wall_ms(engine->config.clock));
        tt_quarantine_set_load(&lane->quarantined, lane->controller, engine->seen, unrecorded);
        lane->controller->has_hidden_objects = lane->quarantined.hides_any;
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
    engine->resync_due = false;
    engine->unrecorded = unrecorded;
    engine->is_paused = tt_version_is_paused(version);
    engine->is_listing = true;
    tt_buf_reset(&engine->listed);
    tt_buf_str(&engine->listed, TT_STR(ROWS_FROM));
    engine->listed_ms = now_ms(engine);
    restart_controllers(engine, unrecorded, now_ms(engine));
}

void engine_list_step(struct tt_engine *engine)
{
    tt_loop_mark(engine->loop, "reconcile: list");
    TT_AUTO(tt_scan) scan = NULL;
    int r =
        tt_scan_new(engine->seen, tt_buf_view(&engine->listed), TT_STR(ROWS_TO), 0, &scan, NULL);
    TT_ASSERT(r == TT_OK); /* a version's own revision is always readable */
    const struct tt_item *item = NULL;
    uint64_t now = now_ms(engine);
    /* Most controllers wait for the listing, so slow passes must not take most of the time. */
    uint64_t until_ms = now + tt_u64_min(now - engine->listed_ms, TURN_MS_MAX);
    for (size_t i = 1; (item = tt_scan_next(scan)) != NULL; i++) {
        const struct tt_change change = {.revision = item->mod_revision, .item = item};
        observe(engine, &change, now);
        tt_buf_reset(&engine->listed);
        tt_buf_str(&engine->listed, item->key);
        tt_buf_char(&engine->listed, '\0'); /* the smallest key after it */
        if (i % LIST_STEP == 0 && now_ms(engine) >= until_ms) {
            break;
        }
    }
    engine->listed_ms = now_ms(engine);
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
    bool is_update = change->item != NULL && change->prev != NULL;
    if (tt_str_starts(item->key, TT_STR(TT_QUARANTINE_PREFIX))) {
        return !is_update || tt_quarantine_has_changed(change->prev, change->item);
    }
    return !is_update && tt_str_eq(item->key, TT_STR(TT_PAUSE_KEY));
}

/* Observes a change of a listed row. Returns false if the change requires a new listing. */
static bool follow_change(struct tt_engine *engine, const struct tt_change *change, uint64_t now)
{
    if (needs_listing(change)) {
        return false;
    }
    if (is_listed(engine, change)) {
        observe(engine, change, now);
    }
    return true;
}

/* Observes the difference between two states of a row, either of which may be NULL, as at most one
 * update, or a deletion and a creation. Returns false as follow_change does. */
static bool follow_row(struct tt_engine *engine, const struct tt_item *prev,
                       const struct tt_item *item, uint64_t now)
{
    if (prev != NULL && (item == NULL || item->create_revision != prev->create_revision)) {
        const struct tt_change deletion = {
            .revision = item != NULL ? item->create_revision : tt_version_revision(engine->seen),
            .prev = prev};
        if (!follow_change(engine, &deletion, now)) {
            return false;
        }
        prev = NULL;
    }
    if (item == NULL || (prev != NULL && prev->mod_revision == item->mod_revision)) {
        return true;
    }
    const struct tt_change change = {.revision = item->mod_revision, .item = item, .prev = prev};
    return follow_change(engine, &change, now);
}

static struct tt_scan *scan_rows(struct tt_version *version)
{
    struct tt_scan *scan = NULL;
    int r = tt_scan_new(version, TT_STR(ROWS_FROM), TT_STR(ROWS_TO), 0, &scan, NULL);
    TT_ASSERT(r == TT_OK); /* a version's own revision is always readable */
    return scan;
}

/* Observes the differences between `before` and engine->seen, in key order. Returns false as
 * follow_change does. */
static bool follow_differences(struct tt_engine *engine, struct tt_version *before, uint64_t now)
{
    TT_AUTO(tt_scan) old_rows = scan_rows(before);
    TT_AUTO(tt_scan) new_rows = scan_rows(engine->seen);
    const struct tt_item *prev = tt_scan_next(old_rows), *item = tt_scan_next(new_rows);
    while (prev != NULL || item != NULL) {
        int order = prev == NULL ? 1 : -1;
        if (prev != NULL && item != NULL) {
            order = prev == item ? 0 : tt_str_cmp(prev->key, item->key);
        }
        if (prev != item &&
            !follow_row(engine, order <= 0 ? prev : NULL, order >= 0 ? item : NULL, now)) {
            return false;
        }
        prev = order <= 0 ? tt_scan_next(old_rows) : prev;
        item = order >= 0 ? tt_scan_next(new_rows) : item;
    }
    return true;
}

/* Observes what has changed between `before` and engine->seen. Returns false as follow_change
 * does. */
static bool follow_changes(struct tt_engine *engine, struct tt_version *before, uint64_t now)
{
    struct tt_version *version = engine->seen;
    struct tt_history_cursor cursor;
    struct tt_change change;
    uint64_t after = tt_version_revision(before);
    if (after < tt_version_compacted(version) ||
        tt_history_seek(version, after, &cursor, NULL) != TT_OK) {
        engine->compared_revision = tt_version_revision(version);
        return follow_differences(engine, before, now);
    }
    while (tt_history_next(version, &cursor, &change)) {
        if (!follow_change(engine, &change, now)) {
            return false;
        }
    }
    return true;
}

static void poll_controllers(struct tt_engine *engine, uint64_t now)
{
    for (size_t i = 0; i < engine->config.controller_count; i++) {
        struct tt_controller *controller = engine->lanes[i].controller;
        if (controller->poll != NULL && !engine->lanes[i].quarantined.is_paused) {
            struct tt_observer observer = {
                .queue = engine->lanes[i].queue, .fanouts = engine->fanouts, .now_ms = now};
            enter_controller(engine, controller);
            controller->poll(controller, engine->seen, &observer);
            tt_crash_leave();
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
    if (engine->unrecorded != NULL &&
        atomic_load(&engine->config.crash_guard->unrecorded) == NULL) {
        engine_resync(engine); /* the stored Quarantine may pause less */
        return;
    }
    tt_loop_mark(engine->loop, "reconcile: follow history");
    TT_AUTO(tt_version) before = engine->seen;
    engine->seen = tt_store_version(engine->config.store);
    uint64_t now = now_ms(engine);
    if (!follow_changes(engine, before, now)) {
        engine_resync(engine);
        return;
    }
    engine->follow_ms = tt_u64_min(now_ms(engine) - now, TURN_MS_MAX);
    poll_controllers(engine, now);
}

void engine_follow_commit(struct tt_engine *engine, struct lane *lane, struct tt_str key,
                          uint64_t revision)
{
    engine_follow(engine);
    if (engine->term != 0 && revision > 0 && revision <= engine->compared_revision &&
        !tt_key_queue_add(lane->queue, key, now_ms(engine))) {
        engine->resync_due = true;
    }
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
    /* Schedules have computed their next time, or have ended, by the wrong clock. */
    engine->resync_due |= step_ms < -TT_CLOCK_TOLERANCE_MS;
}
