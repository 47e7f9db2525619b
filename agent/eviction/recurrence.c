/* Detects disk pressure that repeatedly ends before a scan can attribute it, and schedules a
 * differential scan for it. See ADR 0572. */
#include "agent/eviction/eviction_internal.h"

#include "base/rng.h"

enum {
    RECURRENCE_MS = 120000, /* longest gap between related periods of pressure */
    UNATTRIBUTED_MAX = 2,   /* periods; the next one starts a differential scan */
    WAIT_MS_MIN = 3000,     /* the wait is random, so that a pod cannot predict its end */
    WAIT_MS_MAX = 6000,
};

static void request_scan_if_shared(void *ctx, struct pod *pod, const struct rt_pod *observed)
{
    struct eviction *eviction = ctx;
    (void)observed;
    if (!eviction->recurrence.needs_scan && eviction_is_workload(pod)) {
        eviction->recurrence.needs_scan = eviction_is_shared(eviction, pod->namespace);
    }
}

void eviction_track_recurrence(struct eviction *eviction, enum eviction_signal signal)
{
    struct recurrence *recurrence = &eviction->recurrence;
    const struct pressure *previous = &eviction->pressures[TT_PRESSURE_DISK];
    if (now_ms(eviction) - recurrence->met_ms > RECURRENCE_MS) {
        *recurrence = (struct recurrence){0};
    } else if (previous->signal == EVICTION_SIGNALS) {
        recurrence->count += previous->hold_ms == UINT64_MAX;
        if (recurrence->count >= UNATTRIBUTED_MAX) {
            sync_each_present(eviction->config.sync, request_scan_if_shared, eviction);
        }
    }
    recurrence->met_ms = now_ms(eviction);
    recurrence->signal = signal;
    recurrence->observed = eviction->observed[signal];
}

bool eviction_prepare_differential(struct eviction *eviction)
{
    struct recurrence *recurrence = &eviction->recurrence;
    eviction->differential.wait_ms = 0;
    if (!recurrence->needs_scan || now_ms(eviction) < eviction->freeze_due_ms ||
        now_ms(eviction) < eviction->pressures[TT_PRESSURE_DISK].resume_ms) {
        return false;
    }
    recurrence->needs_scan = false;
    eviction->differential = (struct differential_scan){
        .config = &eviction->config,
        .query = {recurrence->signal, eviction_is_one_fs(eviction)},
        .released_min =
            without(threshold_of(eviction, recurrence->signal), recurrence->observed.available) /
                2 +
            1,
        .wait_ms = WAIT_MS_MIN + tt_random_u64() % (WAIT_MS_MAX - WAIT_MS_MIN)};
    return true;
}
