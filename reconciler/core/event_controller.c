/* Deletes each Event TT_EVENT_TTL_MS after its last occurrence.
 *
 * Each Event is a key that is requeued for its expiry time; a repeated Event is requeued again. No
 * scan is needed, and the engine's limits bound the deletion rate even if many Events expire
 * together, for example after a long outage.
 *
 * An Event's own timestamps come from the reporter, so future ones are ignored. creationTimestamp
 * comes from a server: a future value means that this server's clock is behind, so it counts as now
 * and the Event stays for its full hour. */
#include "reconciler/core/core.h"

#include "base/intmath.h"

static uint64_t latest(const struct tt_view *event, uint64_t now_ms)
{
    static const char *const times[] = {"firstTimestamp", "eventTime", "series.lastObservedTime",
                                        "lastTimestamp"};
    uint64_t last_ms = 0;
    if (tt_time_parse(tt_view_str(event, "metadata.creationTimestamp"), &last_ms)) {
        last_ms = tt_u64_min(last_ms, now_ms);
    }
    for (size_t i = 0; i < sizeof times / sizeof times[0]; i++) {
        uint64_t time_ms = 0;
        if (tt_time_parse(tt_view_str(event, times[i]), &time_ms) && time_ms > last_ms &&
            time_ms <= now_ms) {
            last_ms = time_ms;
        }
    }
    return last_ms;
}

/* Returns the milliseconds until the Event expires, or 0 if it has expired. */
static uint64_t left_ms(const struct tt_view *event, uint64_t now_ms)
{
    uint64_t age_ms = now_ms - latest(event, now_ms);
    return age_ms < TT_EVENT_TTL_MS ? TT_EVENT_TTL_MS - age_ms : 0;
}

static int reconcile_event(struct tt_controller *self, struct tt_pass *pass,
                           const struct tt_view *view, struct tt_err *err)
{
    (void)self; /* the controller has no state */
    pass->requeue_after_ms = left_ms(view, pass->now_ms);
    return pass->requeue_after_ms > 0 ? TT_OK : tt_pass_delete(pass, view, -1, err);
}

static const struct tt_controller declaration = {
    .name = "event",
    /* The first pass requeues an Event for the time when it expires. */
    .resource = {.plural = "events", .predicate = tt_predicate_created},
    .reconcile_object = reconcile_event,
    .reconciles_deleting = true,
};

struct tt_controller *tt_event_controller_new(void)
{
    return tt_controller_new(&declaration);
}
