/* A tenant can make every write to its pod conflict: both the scheduler's deletion and the agent's
 * final status. The fallback for both is a removal without a precondition, after which the agent
 * kills the containers (ADR 0511). */
#include "reconciler/containers/scheduler/victim.h"

#include "reconciler/engine/condition.h"
#include "reconciler/engine/eviction/force_remove.h"
#include "reconciler/engine/nodes/lease.h"
#include "reconciler/engine/pass_capacity.h"

enum {
    CONFLICTS_MAX = 10, /* more than the updates of a pod that is starting */
    KILL_MS = 5000,     /* after the grace period, the agent stops the sandbox (ADR 0511) */
    OVERDUE_MS = 60000, /* an unreachable node is no longer ready by then */
};

bool victim_is_untrusted(const struct tt_pass *pass, const struct pod_info *victim,
                         struct tt_str preemptor_ns)
{
    return !tt_str_eq(victim->ns, preemptor_ns) && tt_pass_has_tenants(pass, victim->ns);
}

/* Counts an attempt to write the pod, and reports whether too many attempts have conflicted. */
static bool count_attempt(struct pod_info *pod, const struct tt_item *item)
{
    pod->evictions.count += pod->evictions.revision != item->mod_revision;
    pod->evictions.revision = item->mod_revision;
    return pod->evictions.count > CONFLICTS_MAX;
}

static int force_delete(struct tt_pass *pass, const struct tt_item *item, bool is_contested,
                        const char *cause, struct tt_err *err)
{
    struct tt_view view;
    int r = tt_pass_peek(pass, item, &view, err);
    if (r == TT_OK) {
        r = is_contested ? tt_pass_remove_unconditionally(pass, &view, err)
                         : tt_pass_remove(pass, &view, err);
    }
    if (r == TT_OK) {
        tt_pass_event(pass, &view, TT_EVENT_WARNING, "Preempted",
                      "Force-deleted for a pod of higher priority, because %s", cause);
    }
    return r;
}

static int delete_gracefully(struct tt_pass *pass, const struct tt_view *view, bool is_untrusted,
                             struct tt_err *err)
{
    const struct tt_condition condition = {
        .type = "DisruptionTarget",
        .status = "True",
        .reason = "PreemptionByScheduler",
        .message = TT_STR("default-scheduler: preempting to accommodate a higher priority pod")};
    int64_t grace = tt_view_i64(view, "spec.terminationGracePeriodSeconds", 0);
    bool is_capped = is_untrusted &&
                     (tt_view_is_deleting(view) || grace < 0 || grace > VICTIM_GRACE_SECONDS_MAX);
    const struct tt_deletion_options options = {
        .now_ms = pass->now_ms, .grace_seconds = is_capped ? VICTIM_GRACE_SECONDS_MAX : -1};
    enum tt_deletion deletion = TT_DELETION_UNCHANGED;
    struct tt_object object;
    int r = tt_pass_edit(pass, view, &object, err);
    if (r == TT_OK && !tt_object_set_condition(&object, &condition, pass->now_ms, false)) {
        r = TT_FAIL(err, TT_ETOOLARGE, "set the DisruptionTarget condition: memory limit exceeded");
    }
    r = r ? r : tt_object_prepare_delete(&object, &options, &deletion, err);
    if (r != TT_OK || deletion == TT_DELETION_UNCHANGED) {
        return r;
    }
    return deletion == TT_DELETION_REMOVE ? tt_pass_remove(pass, view, err)
                                          : tt_pass_replace(pass, view, &object, err);
}

int victim_evict(struct tt_pass *pass, struct pod_info *victim, const struct tt_view *preemptor,
                 struct tt_err *err)
{
    const struct tt_item *item = tt_version_get(pass->version, victim->key);
    bool is_untrusted = victim_is_untrusted(pass, victim, preemptor->ref.ns);
    struct tt_view view;
    TT_ASSERT(item != NULL);
    if (count_attempt(victim, item) && is_untrusted) {
        return force_delete(pass, item, true, "updates kept conflicting with its deletion", err);
    }
    int r = tt_pass_view(pass, item, &view, err);
    r = r ? r : delete_gracefully(pass, &view, is_untrusted, err);
    if (r == TT_ETOOLARGE && is_untrusted && tt_pass_check_memory(pass, TT_OK, err) == TT_OK) {
        tt_err_init(err);
        return force_delete(pass, item, false, "it is too large to update", err);
    }
    if (r == TT_OK) {
        tt_pass_event(pass, &view, TT_EVENT_NORMAL, "Preempted", "Preempted by pod %.*s on node %s",
                      TT_STR_ARG(tt_view_uid(preemptor)), victim->node->name);
    }
    return r;
}

bool victim_ends_soon(const struct tt_pass *pass, const struct pod_info *pod)
{
    return pod->is_preempted ||
           pod->deletion_ms <= pass->now_ms + VICTIM_GRACE_SECONDS_MAX * UINT64_C(1000);
}

static bool is_awaited(const struct tt_pass *pass, const struct pod_info *pod,
                       const struct pod_info *preemptor)
{
    return pod->is_deleting && victim_ends_soon(pass, pod) && pod->priority < preemptor->priority &&
           victim_is_untrusted(pass, pod, preemptor->ns);
}

bool victim_is_awaited(const struct tt_pass *pass, const struct pod_info *preemptor)
{
    const struct tt_list *all = &preemptor->nominee->pods;
    for (const struct tt_list *at = all->next; at != all; at = at->next) {
        if (is_awaited(pass, TT_CONTAINER_OF(at, struct pod_info, on_node), preemptor)) {
            return true;
        }
    }
    return false;
}

/* Reports whether the agent of the pod's node has renewed its Lease since the first call. */
static bool has_heartbeat(const struct tt_pass *pass, struct pod_info *pod)
{
    const struct tt_item *lease = tt_node_lease(pass, tt_str_c(pod->node->name));
    if (lease != NULL && pod->evictions.lease_revision == 0) {
        pod->evictions.lease_revision = lease->mod_revision;
    }
    return lease != NULL && lease->mod_revision != pod->evictions.lease_revision;
}

/* Only the monotonic time on a ready node counts, so that the agent has had time to stop the pod
 * even after a clock jump or an outage. A heartbeat shows that the agent was running when it had
 * to kill the pod. */
bool victim_update_overdue(const struct tt_pass *pass, struct pod_info *pod,
                           const struct pod_info *preemptor)
{
    if (pod->node->arena == NULL || !pod->node->is_ready || pod->deletion_ms == 0 ||
        pod->deletion_ms > pass->now_ms || !is_awaited(pass, pod, preemptor)) {
        pod->evictions.expired_ms = pod->evictions.lease_revision = 0;
        return false;
    }
    if (pod->evictions.expired_ms == 0) {
        pod->evictions.expired_ms = pass->monotonic_ms;
    }
    uint64_t late_ms = pass->monotonic_ms - pod->evictions.expired_ms;
    return late_ms >= OVERDUE_MS || (late_ms >= KILL_MS && has_heartbeat(pass, pod));
}

/* All nodes share the pass, so only the first attempt has a precondition. */
int victim_remove_overdue(struct tt_pass *pass, struct pod_info *pod, struct tt_err *err)
{
    bool is_contested = pod->evictions.count > CONFLICTS_MAX;
    pod->evictions.count = CONFLICTS_MAX + 1;
    return force_delete(pass, tt_version_get(pass->version, pod->key), is_contested,
                        "it did not finish after its grace period", err);
}
