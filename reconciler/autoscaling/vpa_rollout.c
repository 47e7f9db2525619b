/* Applies recommendations. A rollout resizes one pod, the canary, and watches it for canarySeconds.
 * It then gives the requests to new pods, and to the running pods one at a time. If a pod with
 * decreased requests suffers, all pods return to the previous requests, which become floors.
 *
 * Pods that cannot be resized in place keep their size until they are replaced. */
#include "reconciler/autoscaling/vpa.h"

#include "lib/json/build.h"
#include "model/cost/scaling.h"
#include "reconciler/engine/cost/resize.h"

enum {
    TOLERANCE_PERCENT = 10,
    ATTEMPTS_MAX = 16, /* resizes attempted in one pass */
    CANARY_S = 300,
    OOM_BUMP_PERCENT = 120,
    THROTTLED_PERMILLE = 50,  /* above this, usage understates the demand for CPU */
    CANARY_GRACE_MS = 600000, /* for the canary to be resized, ready and measured */
    FLOOR_MS = 8 * 86400 * 1000,
    MEBIBYTE = 1 << 20,
};

static void write_list(struct vpa_pass *vpa, const char *dotted, enum vpa_list list)
{
    yyjson_mut_doc *doc = vpa->object.doc;
    yyjson_mut_val *entries = yyjson_mut_arr(doc);
    for (size_t i = 0; i < vpa->container_count; i++) {
        const int64_t *amounts = vpa->containers[i].lists[list];
        if (amounts[TT_CPU] > 0 || amounts[TT_MEMORY] > 0) {
            vpa->is_full |= !yyjson_mut_arr_append(
                entries,
                TT_JSON_BUILD(doc, "{containerName: %, requests: %}",
                              TT_IN(vpa->containers[i].name), TT_IN(vpa_amounts(vpa, amounts))));
        }
    }
    if (yyjson_mut_arr_size(entries) > 0) {
        vpa_set(vpa, dotted, entries);
    } else {
        (void)tt_json_remove_path(vpa->object.root, dotted); /* may be absent */
    }
}

void vpa_write_lists(struct vpa_pass *vpa)
{
    write_list(vpa, "status.floors", VPA_FLOOR);
    if (vpa->phase != VPA_NONE) {
        write_list(vpa, "status.rollout.requests", VPA_NEW);
        write_list(vpa, "status.rollout.previous", VPA_PREVIOUS);
    }
}

void vpa_enter(struct vpa_pass *vpa, enum vpa_phase phase, struct tt_str pod, const char *message)
{
    const char *name = phase == VPA_CANARY    ? "Canary"
                       : phase == VPA_APPLIED ? "Applied"
                                              : "RolledBack";
    vpa->phase = phase;
    vpa->phase_ms = vpa->pass->now_ms;
    vpa_set(vpa, "status.rollout",
            TT_JSON_BUILD(vpa->object.doc, "{phase: %, pod: %?, message: %?}", TT_IN(name),
                          TT_IN(pod), TT_IN(message)));
    vpa_set_time(vpa, "status.rollout.startTime");
    tt_pass_requeue_after(vpa->pass, VPA_BUSY_POLL_MS);
}

static void raise_floor(struct vpa_pass *vpa, struct vpa_container *container,
                        enum tt_resource resource, int64_t amount)
{
    int64_t *floor = &container->lists[VPA_FLOOR][resource];
    if (amount > *floor && tt_vpa_controls(container->policy, resource)) {
        *floor = amount;
        vpa_set_time(vpa, "status.floorsTime");
    }
}

static void roll_back(struct vpa_pass *vpa, const char *cause)
{
    for (size_t i = 0; i < vpa->container_count; i++) {
        struct vpa_container *container = &vpa->containers[i];
        for (enum tt_resource k = 0; k < TT_RESOURCES; k++) {
            int64_t *previous = &container->lists[VPA_PREVIOUS][k];
            if (container->lists[VPA_NEW][k] < *previous) {
                raise_floor(vpa, container, k, *previous);
            } else if (vpa->phase == VPA_APPLIED) { /* undoing an increase could do more harm */
                *previous = container->lists[VPA_NEW][k];
            }
        }
    }
    vpa_enter(vpa, VPA_ROLLED_BACK, TT_STR(""), cause);
    tt_pass_event(vpa->pass, vpa->view, TT_EVENT_WARNING, "RolledBack",
                  "Restoring the previous requests: %s", cause);
}

void vpa_protect(struct vpa_pass *vpa)
{
    bool has_expired = vpa->pass->now_ms - vpa_time(vpa, "status.floorsTime") > FLOOR_MS;
    for (size_t i = 0; i < vpa->container_count; i++) {
        struct vpa_container *container = &vpa->containers[i];
        if (has_expired) {
            memset(container->lists[VPA_FLOOR], 0, sizeof container->lists[VPA_FLOOR]);
        }
        int64_t bumped = container->oom_memory * OOM_BUMP_PERCENT / 100;
        raise_floor(vpa, container, TT_MEMORY, (bumped + MEBIBYTE - 1) / MEBIBYTE * MEBIBYTE);
        if (bumped > 0 && tt_vpa_controls(container->policy, TT_MEMORY)) {
            /* The OOM kill must not count again after a resize. */
            vpa_set_time(vpa, "status.floorsTime");
        }
    }
    if (vpa->regression != NULL) {
        roll_back(vpa, vpa->regression);
    }
}

/* Adds the resize of a pod to the requests of a list. Returns TT_EINVALID if it must be replaced
 * instead. */
static int resize(struct vpa_pass *vpa, const struct vpa_pod *pod, enum vpa_list list,
                  struct tt_err *err)
{
    int64_t replicas_min = tt_view_i64(vpa->view, "spec.updatePolicy.minReplicas", 2);
    bool may_restart =
        list == VPA_PREVIOUS || !pod->is_ready || (int64_t)vpa->ready_count >= replicas_min;
    struct tt_view view;
    struct tt_object object;
    int r = tt_pass_view(vpa->pass, pod->item, &view, err);
    if (r == TT_OK) {
        r = tt_pass_edit(vpa->pass, &view, &object, err);
    }
    if (r != TT_OK) {
        return r;
    }
    yyjson_mut_arr_iter edited =
        yyjson_mut_arr_iter_with(tt_json_mut_get(object.root, "spec.containers"));
    yyjson_val *spec;
    size_t i, n, before = vpa->pass->write_count;
    yyjson_arr_foreach(tt_json_get(view.root, "spec.containers"), i, n, spec)
    {
        const struct tt_size now = tt_size_of(spec), size = vpa_size(vpa, spec, list);
        if (!may_restart && tt_size_needs_restart(spec, &now, &size)) {
            return TT_FAIL(
                err, TT_EINVALID,
                "its resizePolicy restarts it, and fewer than minReplicas pods are ready");
        }
        if (!tt_vpa_set_size(object.doc, yyjson_mut_arr_iter_next(&edited), &size)) {
            return TT_TOO_LARGE(err, "the pass");
        }
    }
    r = tt_pass_resize(vpa->pass, &view, &object, err);
    if (r == TT_OK && vpa->pass->write_count > before) {
        tt_pass_event(vpa->pass, &view, TT_EVENT_NORMAL, "InPlaceResizedByVPA",
                      "Resized in place by VerticalPodAutoscaler %.*s",
                      TT_STR_ARG(vpa->view->ref.name));
    }
    return r;
}

/* Reports whether a pod is not ready or is being resized. */
static bool is_disrupted(const struct vpa_pass *vpa)
{
    for (size_t i = 0; i < vpa->pod_count; i++) {
        const struct vpa_pod *pod = &vpa->pods[i];
        if (!pod->is_ready || !(pod->is_settled || pod->is_deferred)) {
            return true;
        }
    }
    return false;
}

/* Reports whether a pod must keep its size for now, and records that. */
static bool postpone_restart(struct vpa_pass *vpa, const struct vpa_pod *pod, enum vpa_list list)
{
    if (list != VPA_PREVIOUS || !pod->is_ready || !pod->restarts_on_rollback) {
        return false;
    }
    vpa->is_restart_postponed = vpa->is_restart_postponed || is_disrupted(vpa);
    return vpa->is_restart_postponed;
}

/* Resizes the first pod that accepts it, and stores its name, or "" if there is none. */
static int resize_next(struct vpa_pass *vpa, enum vpa_list list, struct tt_str *ret_name,
                       struct tt_err *err)
{
    bool is_initial =
        tt_str_eq_c(tt_view_str(vpa->view, "spec.updatePolicy.updateMode"), "Initial");
    *ret_name = TT_STR("");
    for (size_t i = 0, attempts = 0; !is_initial && i < vpa->pod_count && attempts < ATTEMPTS_MAX;
         i++) {
        struct tt_object_ref ref;
        struct tt_err cause;
        if (vpa->pods[i].has[list] || postpone_restart(vpa, &vpa->pods[i], list) ||
            !tt_key_parse(vpa->pods[i].item->key, &ref)) {
            continue;
        }
        attempts++;
        tt_err_init(&cause);
        int r = resize(vpa, &vpa->pods[i], list, &cause);
        if (r == TT_OK) {
            *ret_name = ref.name;
            vpa->reason = NULL;
            vpa->is_failing = false;
            tt_pass_requeue_after(vpa->pass, vpa->phase == VPA_ROLLED_BACK ? 1 : VPA_BUSY_POLL_MS);
            return TT_OK;
        }
        if (r == TT_ETOOLARGE || r == TT_EBUSY) {
            return TT_FAIL(err, r, "%s", tt_err_cause(&cause));
        }
        vpa_report(vpa, r != TT_EINVALID, r == TT_EINVALID ? "AwaitingNewPods" : "ResizeRejected",
                   "pod %.*s cannot be resized in place: %s", TT_STR_ARG(ref.name),
                   tt_err_cause(&cause));
    }
    return TT_OK;
}

/* Returns the request that all pods should have now, or 0 if they have none. */
static int64_t current_request(const struct vpa_pass *vpa, const struct vpa_container *container,
                               enum tt_resource resource)
{
    int64_t amount = container->lists[vpa->phase == VPA_APPLIED ? VPA_NEW : VPA_PREVIOUS][resource];
    return amount > 0 ? amount
                      : VPA_MAX(container->base.requests[resource], container->defaulted[resource]);
}

/* Reports whether a ScalingBound leaves the target without a pod that could be the canary. */
static bool is_stopped(const struct vpa_pass *vpa)
{
    return tt_scaling_is_stopped(vpa->target.root) ||
           (vpa->pod_count == 0 &&
            tt_str_eq_c(tt_view_str(&vpa->target, "status.scaling.phase"), TT_SCALING_STARTING));
}

/* Returns the request for the next rollout. A decrease needs enough history and healthy pods. */
static int64_t next_request(const struct vpa_pass *vpa, const struct vpa_container *container,
                            enum tt_resource resource)
{
    int64_t current = current_request(vpa, container, resource);
    int64_t target = container->estimate.target[resource];
    int64_t history_s =
        tt_view_i64(vpa->view, "spec.updatePolicy.minHistorySeconds", VPA_HISTORY_S);
    bool may_decrease =
        (int64_t)container->estimate.history_s >= history_s && vpa->ready_count == vpa->pod_count &&
        (container->has_live || vpa->pod_count == 0) && !vpa->has_unmeasured_pod &&
        (resource != TT_CPU || container->live.throttled_permille <= THROTTLED_PERMILLE);
    if (is_stopped(vpa)) { /* a lower maximum applies, because the pods may need it to start */
        return VPA_MIN(current, vpa_clamp(container, resource, current));
    }
    if (!container->has_estimate || !vpa_differs(target, current, TOLERANCE_PERCENT) ||
        (target < current && !may_decrease)) {
        return current > 0 ? vpa_clamp(container, resource, current) : 0;
    }
    return target;
}

/* Replaces the lists with those of the next rollout. Returns whether it changes anything. */
static bool plan(struct vpa_pass *vpa)
{
    bool has_change = false;
    for (size_t i = 0; i < vpa->container_count; i++) {
        struct vpa_container *container = &vpa->containers[i];
        for (enum tt_resource k = 0; k < TT_RESOURCES; k++) {
            if (tt_vpa_controls(container->policy, k) && !container->is_held[k]) {
                int64_t current = current_request(vpa, container, k);
                int64_t next = next_request(vpa, container, k);
                container->lists[VPA_PREVIOUS][k] = current;
                container->lists[VPA_NEW][k] = next;
                has_change |= next != current;
            }
        }
    }
    return has_change;
}

/* Resizes one pod to the planned requests, and stores its name, or "" if none accepts them. */
static int resize_canary(struct vpa_pass *vpa, struct tt_str *ret_name, struct tt_err *err)
{
    struct vpa_pod *observed = vpa->pods, candidates[ATTEMPTS_MAX];
    size_t count = vpa->pod_count;
    vpa->pod_count = VPA_MIN(count, ATTEMPTS_MAX);
    for (size_t i = 0; i < vpa->pod_count; i++) {
        /* The start varies, so that a pod that cannot pass is not the canary every time. */
        candidates[i] = observed[(vpa->pass->now_ms / 1000 + i) % count];
        candidates[i].has[VPA_NEW] = false;
    }
    vpa->pods = candidates;
    int r = resize_next(vpa, VPA_NEW, ret_name, err);
    vpa->pods = observed;
    vpa->pod_count = count;
    return r;
}

/* Starts a rollout if the recommendation has moved. */
static int start(struct vpa_pass *vpa, struct tt_err *err)
{
    struct vpa_container *before = tt_arena_alloc(vpa->pass->arena, sizeof vpa->containers);
    struct tt_str canary = TT_STR("");
    if (before == NULL) {
        return TT_TOO_LARGE(err, "the pass");
    }
    memcpy(before, vpa->containers, sizeof vpa->containers);
    bool has_started = plan(vpa);
    int r = has_started ? resize_canary(vpa, &canary, err) : TT_OK;
    has_started &= r == TT_OK && !vpa->is_failing;
    if (!has_started) {
        memcpy(vpa->containers, before, sizeof vpa->containers);
    } else {
        vpa_enter(vpa, canary.len > 0 ? VPA_CANARY : VPA_APPLIED, canary, "");
    }
    return r;
}

static void watch_canary(struct vpa_pass *vpa)
{
    uint64_t needed_ms =
        1000 * (uint64_t)tt_view_i64(vpa->view, "spec.updatePolicy.canarySeconds", CANARY_S);
    uint64_t age_ms = vpa->pass->now_ms - vpa->phase_ms;
    const struct vpa_pod *canary = NULL;
    for (size_t i = 0; i < vpa->pod_count; i++) {
        canary = vpa->pods[i].is_canary && vpa->pods[i].has[VPA_NEW] ? &vpa->pods[i] : canary;
    }
    tt_pass_requeue_after(vpa->pass,
                          tt_u64_min(tt_u64_max(needed_ms / 60, VPA_BUSY_POLL_MS), VPA_POLL_MS));
    if (canary == NULL) {
        vpa_enter(vpa, VPA_ROLLED_BACK, TT_STR(""), "the canary pod was replaced");
    } else if (!canary->is_settled || !canary->is_ready || !vpa->is_canary_measured) {
        if (age_ms > needed_ms + CANARY_GRACE_MS) {
            vpa_enter(vpa, VPA_ROLLED_BACK, TT_STR(""),
                      "the canary pod was not resized, ready and measured in time");
        }
    } else if (age_ms >= needed_ms) {
        vpa_enter(vpa, VPA_APPLIED, TT_STR(""), "");
    }
}

/* Reports whether a pod with the new requests is not resized and ready yet. A pod whose node defers
 * the resize is unaffected, so it does not hold up the others. */
static bool is_waiting(const struct vpa_pass *vpa)
{
    for (size_t i = 0; i < vpa->pod_count; i++) {
        const struct vpa_pod *pod = &vpa->pods[i];
        if (pod->has[VPA_NEW] && !pod->is_deferred && !(pod->is_ready && pod->is_settled)) {
            return true;
        }
    }
    return false;
}

int vpa_roll_out(struct vpa_pass *vpa, struct tt_err *err)
{
    struct tt_str name = TT_STR("");
    int r = TT_OK;
    if (vpa->phase == VPA_CANARY) {
        watch_canary(vpa);
        return TT_OK;
    }
    if (vpa->regression != NULL) {
        return TT_OK; /* the next pass compares the pods with the restored requests */
    }
    bool is_recent = vpa->pass->now_ms - vpa->phase_ms < CANARY_GRACE_MS;
    /* Pods converge first, so that a moving recommendation does not only resize canaries. */
    if (vpa->phase == VPA_APPLIED && is_waiting(vpa)) {
        tt_pass_requeue_after(vpa->pass, is_recent ? VPA_BUSY_POLL_MS : VPA_POLL_MS);
    } else if (vpa->phase != VPA_NONE) {
        r = resize_next(vpa, vpa->phase == VPA_APPLIED ? VPA_NEW : VPA_PREVIOUS, &name, err);
    }
    if (vpa->is_restart_postponed && is_recent) { /* later, a pod may need larger requests */
        tt_pass_requeue_after(vpa->pass, VPA_BUSY_POLL_MS);
        return r;
    }
    return r != TT_OK || name.len > 0 ? r : start(vpa, err);
}
