/* A pod is charged in the cache before the removal of its gate is proposed. Proposals commit in
 * order, so the agent first receives all bindings that the scheduler chose without that pod. Each
 * pod has its own key, so its namespace pays for the pass, and a conflict delays no other pod. */
#include "reconciler/containers/scheduler/gate.h"

#include <stdio.h>

#include "base/crash.h"
#include "model/kinds/infra/node_pool.h"
#include "model/kinds/workloads/node_reservation.h"
#include "reconciler/containers/scheduler/node_usage.h"
#include "reconciler/containers/scheduler/reservation.h"

#define KEY_SUFFIX "*gate" /* no name contains it */

enum {
    BACKOFF_STEP_MS = 5000,
    BACKOFF_MS_MAX = 60000,
    ATTEMPTS_PER_EVENT = 32, /* take less than the lifetime of an Event */
};

bool gate_needs_approval(const struct tt_view *pod)
{
    struct tt_str value = tt_node_annotation(pod->root, TT_ALLOCATION_GATE_ANNOTATION);
    return value.len > 0 && !tt_str_eq_c(value, TT_GATE_EXPIRING);
}

bool gate_get_approved(const struct tt_view *pod, int64_t *ret_cpu_milli, int64_t *ret_memory)
{
    struct tt_str rest = tt_node_annotation(pod->root, TT_ALLOCATION_GATE_ANNOTATION), first;
    int64_t cpu_milli, memory;
    if (!tt_str_cut(&rest, ',', &first) || !tt_str_to_i64(first, &cpu_milli) ||
        !tt_str_to_i64(rest, &memory) || cpu_milli < 0 || memory < 0) {
        return false;
    }
    *ret_cpu_milli = cpu_milli;
    *ret_memory = memory;
    return true;
}

void gate_observe(const struct tt_change *change, const struct tt_object_ref *ref,
                  struct tt_observer *observer)
{
    if (tt_observe_contains(observer, change->item, TT_ALLOCATION_GATE_ANNOTATION)) {
        char key[TT_OBJECT_KEY_SIZE_MAX];
        (void)snprintf(key, sizeof key, "%.*s/%.*s" KEY_SUFFIX, TT_STR_ARG(ref->ns),
                       TT_STR_ARG(ref->name)); /* the names fit */
        tt_observe_add(observer, tt_str_c(key), 0);
    }
}

bool gate_is_key(struct tt_str key)
{
    return tt_str_ends(key, TT_STR(KEY_SUFFIX));
}

/* Returns the requests of a gated pod that are not charged to its node. */
static struct basic_amounts increase_of(const struct pod_info *pod, const struct tt_view *view)
{
    struct resources requests;
    resources_of_pod(view, &requests);
    const struct basic_amounts charged = basic_amounts_of(&pod->requests);
    struct basic_amounts increase = basic_amounts_of(&requests);
    resources_fini(&requests);
    for (size_t i = 0; pod->node != NULL && i < BASIC_RESOURCES; i++) {
        increase.of[i] -= charged.of[i];
    }
    return increase;
}

/* Returns why the node of a gated pod cannot accept its requests, or NULL if it can. */
static const char *find_obstacle(const struct autoscaler *scaler, const struct headroom *headroom,
                                 const struct pod_info *pod, const struct tt_view *view)
{
    struct tt_str name = tt_view_str(view, "spec.nodeName");
    const struct node_info *node = tt_map_get(scaler->cache->nodes_by_name, name);
    const struct basic_amounts increase = increase_of(pod, view);
    if (node == NULL || node->arena == NULL) {
        return "was not registered";
    }
    if (pod->priority < reservation_get(scaler->pass, name)) {
        return "was reserved for a pod of higher priority";
    }
    return pod->priority < 0 || headroom_allows(headroom, node, &increase) ? NULL
                                                                           : HEADROOM_MESSAGE;
}

static int remove_gate(struct tt_pass *pass, const struct tt_view *view, struct tt_err *err)
{
    struct tt_object pod;
    int r = tt_pass_edit(pass, view, &pod, err);
    r = r ? r : tt_object_annotate(&pod, TT_STR(TT_ALLOCATION_GATE_ANNOTATION), TT_STR(""), err);
    return r ? r : tt_pass_update(pass, view, &pod, TT_PART_MAIN, err);
}

/* Requeues a pod whose gate remains, and records an Event unless it repeats a recent one. */
static void back_off(struct tt_pass *pass, struct pod_info *pod, const struct tt_view *view,
                     const char *obstacle)
{
    if (pod->gate_obstacle != obstacle) {
        pod->gate_obstacle = obstacle;
        pod->gate_attempts = 0;
    }
    if (pod->gate_attempts++ % ATTEMPTS_PER_EVENT == 0) {
        tt_pass_event(pass, view, TT_EVENT_WARNING, "FailedScheduling",
                      "The %s is waiting, because node %.*s %s",
                      pod->node != NULL ? "resize" : "pod",
                      TT_STR_ARG(tt_view_str(view, "spec.nodeName")), obstacle);
    }
    tt_pass_requeue_after(pass, tt_u64_min(pod->gate_attempts * BACKOFF_STEP_MS, BACKOFF_MS_MAX));
}

int gate_reconcile(struct default_quotas *quotas, const struct autoscaler *scaler,
                   struct tt_str key, struct tt_err *err)
{
    struct tt_pass *pass = scaler->pass;
    struct tt_object_ref ref = {
        .resource = TT_STR("pods"), .ns = pass->ns, .name = tt_str_skip(key, pass->ns.len + 1)};
    struct tt_view view;
    struct headroom headroom;
    ref.name.len -= sizeof KEY_SUFFIX - 1;
    int r = tt_pass_get(pass, &ref, &view, err);
    if (r != TT_OK || view.item == NULL) {
        return r;
    }
    tt_crash_set_object(view.item->key);
    struct pod_info *pod = tt_map_get(scaler->cache->pods_by_key, view.item->key);
    if (pod == NULL || !pod->is_gated) {
        return remove_gate(pass, &view, err);
    }
    r = default_quotas_load_headroom(quotas, scaler, pass->ns, &headroom, err);
    if (r != TT_OK || tt_view_is_deleting(&view)) {
        return r;
    }
    const char *obstacle = find_obstacle(scaler, &headroom, pod, &view);
    if (obstacle != NULL) {
        back_off(pass, pod, &view, obstacle);
        return TT_OK;
    }
    sched_cache_approve(scaler->cache, pod, &view);
    return remove_gate(pass, &view, err);
}
