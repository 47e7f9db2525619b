/* Records failed starts in a slot and decides when to retry and report them.
 *
 * If a dependency has not been fetched yet, the start is retried every second and reported only
 * after 5 s, because most such waits are brief. Any other failure is reported immediately and
 * retried with exponential backoff.
 *
 * This file also limits the steps that load the runtime to SYNC_HEAVY_MAX. A pass visits the pods
 * in a fixed order, and a tenant determines how long its steps take, so one namespace could keep
 * all of these places. As many further places are reserved for namespaces without a heavy step. */
#include <stdio.h>

#include "agent/pod/sync_node.h"

enum { UNKNOWN_RETRY_MS = 1000, UNKNOWN_REPORT_MS = 5000 };

bool sync_slot_busy(const struct sync *sync, const struct sync_slot *slot)
{
    return slot->running || slot->visible_seq > sync->snapshot_seq;
}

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

/* ---- heavy steps ---- */

struct usage {
    size_t all, own, reserved;
};

static struct usage usage_of(const struct sync_pod *sp)
{
    struct usage usage = {.all = 0};
    const struct tt_list *head = &sp->sync->heavy;
    for (const struct tt_list *node = head->next; node != head; node = node->next) {
        const struct sync_heavy *heavy = TT_CONTAINER_OF(node, const struct sync_heavy, link);
        usage.all++;
        usage.own += strcmp(heavy->sp->namespace, sp->namespace) == 0;
        usage.reserved += heavy->is_reserved;
    }
    return usage;
}

bool sync_heavy_has_room(const struct sync_pod *sp)
{
    const struct usage usage = usage_of(sp);
    return usage.all < SYNC_HEAVY_MAX || (usage.own == 0 && usage.reserved < SYNC_HEAVY_MAX);
}

void sync_heavy_take(struct sync_pod *sp, struct sync_heavy *heavy)
{
    if (tt_list_empty(&heavy->link)) {
        const struct usage usage = usage_of(sp);
        heavy->sp = sp;
        heavy->is_reserved = usage.all >= SYNC_HEAVY_MAX && usage.own == 0;
        tt_list_push_back(&sp->sync->heavy, &heavy->link);
    }
}

void sync_heavy_release(struct sync_heavy *heavy)
{
    if (!tt_list_empty(&heavy->link)) {
        tt_list_remove(&heavy->link);
        sync_requeue_all(heavy->sp->sync); /* another heavy step may start */
    }
}

void sync_record_backoff(struct sync_pod *sp, uint64_t now_ms)
{
    const struct pod *pod = sp->pod;
    const struct rt_pod observed = sync_observed(sp->sync, sp);
    bool is_active = !pod->is_deleting && sp->eviction == PLAN_NOT_EVICTED &&
                     plan_outcome_of(pod, &observed) == PLAN_ACTIVE;
    for (size_t i = 0; i < pod->container_count && is_active; i++) {
        const struct rt_container *newest =
            rt_pod_container(&observed, tt_str_c(pod->containers[i].name), 0);
        struct sync_slot *slot = &sp->containers[i];
        if (newest == NULL || newest->state != RT_EXITED ||
            plan_restart_remaining_ms(newest, now_ms) == 0 ||
            !plan_restarts(pod, &pod->containers[i], newest) ||
            strcmp(slot->backoff_id, newest->id) == 0) {
            continue;
        }
        (void)snprintf(slot->backoff_id, sizeof slot->backoff_id, "%s", newest->id);
        slot->backoff_end_ms = sync_mono_ms(sp->sync) + plan_restart_remaining_ms(newest, now_ms);
        events_pod(sp->sync->config.events, (struct events_subject){pod, i}, EVENTS_WARNING,
                   "BackOff", "Back-off restarting failed container %s in pod %s_%s(%s)",
                   pod->containers[i].name, pod->name, pod->namespace, pod->uid);
    }
}
