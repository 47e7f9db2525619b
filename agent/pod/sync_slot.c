/* Records failed starts in a slot and decides when to retry and report them.
 *
 * If a dependency has not been fetched yet, the start is retried every second and reported only
 * after 5 s, because most such waits are brief. Any other failure is reported immediately and
 * retried with exponential backoff. */
#include <stdio.h>

#include "agent/pod/sync_internal.h"

enum { UNKNOWN_RETRY_MS = 1000, UNKNOWN_REPORT_MS = 5000 };

static uint64_t retry_delay_ms(uint32_t fails)
{
    uint64_t delay_ms = PLAN_BACKOFF_MS_MIN;
    for (uint32_t i = 1; i < fails && delay_ms < PLAN_BACKOFF_MS_MAX; i++) {
        delay_ms *= 2;
    }
    return delay_ms < PLAN_BACKOFF_MS_MAX ? delay_ms : PLAN_BACKOFF_MS_MAX;
}

static bool is_late(const struct sync_slot *slot, uint64_t mono_ms)
{
    return slot->waiting_ms != 0 && mono_ms - slot->waiting_ms >= UNKNOWN_REPORT_MS;
}

bool sync_slot_needs_event(const struct sync_slot *slot, const struct tt_err *err, uint64_t mono_ms)
{
    return err->code == TT_EBUSY ? is_late(slot, mono_ms) && slot->reason[0] == '\0'
                                 : err->code != TT_ECANCELED && err->code != TT_EEXISTS;
}

static void set_reason(struct sync_slot *slot, const char *reason, const struct tt_err *err)
{
    (void)snprintf(slot->reason, sizeof slot->reason, "%s", reason);
    (void)tt_err_format(err, slot->message, sizeof slot->message); /* truncation is acceptable */
}

uint64_t sync_slot_fail(struct sync_slot *slot, const char *reason, const struct tt_err *err,
                        uint64_t mono_ms)
{
    slot->is_waiting = err->code == TT_EBUSY;
    if (slot->is_waiting) {
        if (is_late(slot, mono_ms)) {
            set_reason(slot, reason, err);
        }
        slot->waiting_ms = slot->waiting_ms != 0 ? slot->waiting_ms : mono_ms;
        return UNKNOWN_RETRY_MS;
    }
    slot->waiting_ms = 0;
    if (err->code == TT_EEXISTS) {
        return UNKNOWN_RETRY_MS;
    }
    slot->fails++;
    slot->is_permanent = err->code == TT_ETOOLARGE;
    set_reason(slot, reason, err);
    return retry_delay_ms(slot->fails);
}

void sync_slot_succeed(struct sync_slot *slot)
{
    slot->fails = 0;
    slot->waiting_ms = 0;
    slot->retry_ms = 0;
    slot->reason[0] = '\0';
    slot->message[0] = '\0';
}
