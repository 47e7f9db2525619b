/* Expiry: an Event whose last time lies TT_EVENT_TTL_MS back is removed.
 *
 * Each Event is a key that becomes due when its time is over; one that was seen again meanwhile is
 * due later. So nothing is ever scanned, and the engine's limits of passes and commits bound what
 * is removed at a time, however many are due at once (after a long pause of all servers, say).
 * The Event's own times are the reporter's: those in the future are not believed. The time of its
 * creation is a server's: one in the future means that this server's clock is late, so it counts as
 * now, and the Event stays for its hour. */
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

/* Milliseconds until it may go; 0: now. */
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
