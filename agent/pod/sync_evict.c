/* An eviction has two stages. First the sandbox is stopped, which kills the containers whatever
 * their hooks and grace periods. Then the final status is kept in memory, and the containers,
 * volumes and logs are purged, even if the servers are unreachable. */
#include <stdio.h>

#include "agent/eviction/usage.h"
#include "agent/pod/sync_internal.h"

#define EVICTED "Evicted"

static bool is_present(const struct sync_pod *sp, const struct rt_pod *observed)
{
    return sp->has_files || observed->sandbox_count > 0 || observed->container_count > 0;
}

bool sync_is_present(const struct sync *sync, const char *uid)
{
    const struct sync_pod *sp = tt_map_get(sync->pods, tt_str_c(uid));
    const struct rt_pod observed = rt_snapshot_pod(sync->snapshot, tt_str_c(uid));
    return sp != NULL && is_present(sp, &observed);
}

void sync_each_present(const struct sync *sync,
                       void (*each)(void *ctx, struct pod *pod, const struct rt_pod *observed),
                       void *ctx)
{
    struct tt_str uid;
    void *value;
    for (size_t cursor = 0; tt_map_next(sync->pods, &cursor, &uid, &value);) {
        const struct sync_pod *sp = value;
        const struct rt_pod observed = sync_observed(sync, sp);
        if (sp->pod != NULL && is_present(sp, &observed)) {
            each(ctx, sp->pod, &observed);
        }
    }
}

void sync_evict(struct sync *sync, const char *uid, const char *message, bool is_disruption)
{
    struct sync_pod *sp = tt_map_get(sync->pods, tt_str_c(uid));
    if (sp == NULL || sp->eviction != PLAN_NOT_EVICTED) {
        return;
    }
    const struct rt_pod observed = sync_observed(sync, sp);
    sp->eviction = PLAN_EVICTING;
    if (sp->pod != NULL && !sp->pod->is_finished && sp->rejected_reason[0] == '\0' &&
        plan_outcome_of(sp->pod, &observed) == PLAN_ACTIVE) {
        sp->is_disrupted = is_disruption;
        (void)snprintf(sp->rejected_message, sizeof sp->rejected_message, "%s", message);
        sync_reject(sp, EVICTED);
    }
    sync_requeue(sp, 0);
}

bool sync_evict_orphans(struct sync *sync)
{
    struct tt_str uid;
    void *value;
    bool any = false;
    for (size_t cursor = 0; tt_map_next(sync->pods, &cursor, &uid, &value);) {
        struct sync_pod *sp = value;
        const struct rt_pod observed = sync_observed(sync, sp);
        if (sp->pod == NULL && (sp->is_deleted || sync->is_complete) &&
            sp->eviction == PLAN_NOT_EVICTED && plan_is_running(&observed)) {
            sync_evict(sync, sp->uid, "", false);
            any = true;
        }
    }
    return any;
}

void sync_advance_eviction(struct sync_pod *sp)
{
    const struct pod *pod = sp->pod;
    const struct rt_pod observed = sync_observed(sp->sync, sp);
    if (sp->eviction == PLAN_NOT_EVICTED && pod != NULL && pod->is_finished &&
        tt_str_eq_c(tt_json_get_str(pod->status, "reason"), EVICTED)) {
        sp->eviction = PLAN_EVICTING; /* a previous agent began it */
    }
    if (sp->eviction == PLAN_EVICTING && !plan_is_running(&observed)) {
        if (pod != NULL && (observed.container_count > 0 || !pod->is_finished)) {
            sync_freeze_status(sp);
        }
        sp->eviction = PLAN_PURGING;
    }
}

/* ---- admission ---- */

void sync_set_pressure(struct sync *sync, enum tt_pressure pressure, bool is_true)
{
    sync->has_pressure[pressure] = is_true;
}

static bool tolerates(const struct pod *pod, const char *taint)
{
    size_t index, count;
    yyjson_val *toleration;
    yyjson_arr_foreach(yyjson_obj_get(pod->spec, "tolerations"), index, count, toleration)
    {
        struct tt_str key = tt_json_get_str(toleration, "key");
        struct tt_str effect = tt_json_get_str(toleration, "effect");
        if ((key.len == 0 || tt_str_eq_c(key, taint)) &&
            (effect.len == 0 || tt_str_eq_c(effect, "NoSchedule")) &&
            tt_json_get_str(toleration, "value").len == 0) {
            return true;
        }
    }
    return false;
}

bool sync_reject_under_pressure(struct sync_pod *sp)
{
    for (enum tt_pressure i = 0; i < TT_PRESSURES; i++) {
        if (!sp->sync->has_pressure[i] || usage_is_critical(sp->pod) ||
            tolerates(sp->pod, tt_pressure_taint(i)) ||
            (i == TT_PRESSURE_MEMORY && strcmp(pod_qos(sp->pod), "BestEffort") != 0)) {
            continue;
        }
        (void)snprintf(sp->rejected_message, sizeof sp->rejected_message,
                       "Pod was rejected: The node had condition: [%s]. ",
                       tt_pressure_condition(i));
        sync_reject(sp, EVICTED);
        return true;
    }
    return false;
}
