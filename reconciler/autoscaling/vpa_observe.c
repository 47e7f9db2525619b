/* Collects what a VerticalPodAutoscaler's decisions depend on. A pod without metrics is unknown: it
 * prevents a decrease, and does not pass as a canary. */
#include "reconciler/autoscaling/vpa.h"

enum {
    THROTTLED_PERMILLE_MAX = 250,
    THROTTLE_WINDOW_MS = 60000,
    WATCH_MS = 3600 * 1000, /* after a change, for failing probes */
    START_MS_MAX = 300000,  /* for a new container to become ready */
    OOM_AGE_MS_MAX = 3600 * 1000,
    RESIZE_MS_MAX = 30000, /* from the start of a phase until a node has applied its first resize */
};

struct vpa_container *vpa_container(struct vpa_pass *vpa, struct tt_str name)
{
    for (size_t i = 0; i < vpa->container_count; i++) {
        if (tt_str_eq(vpa->containers[i].name, name)) {
            return &vpa->containers[i];
        }
    }
    return NULL;
}

void vpa_add_container(struct vpa_pass *vpa, struct tt_str name, yyjson_val *spec)
{
    static const char *const lists[] = {"status.rollout.requests", "status.rollout.previous",
                                        "status.floors"};
    if (vpa->container_count == TT_METRICS_CONTAINERS_MAX) {
        return;
    }
    struct vpa_container *container = &vpa->containers[vpa->container_count++];
    container->name = name;
    container->policy = tt_vpa_policy(vpa->view->root, container->name);
    container->spec = spec;
    container->base = tt_size_of(spec);
    for (enum tt_resource i = 0; i < TT_RESOURCES; i++) {
        int64_t *request = &container->base.requests[i];
        *request = *request > 0 ? *request : container->base.limits[i];
        container->least[i] = tt_amount_of(i, yyjson_obj_get(container->policy, "minAllowed"));
        container->most[i] = tt_amount_of(i, yyjson_obj_get(container->policy, "maxAllowed"));
        for (enum vpa_list k = 0; k < VPA_LISTS && tt_vpa_controls(container->policy, i); k++) {
            yyjson_val *entry =
                tt_vpa_entry(tt_json_get(vpa->view->root, lists[k]), container->name);
            container->lists[k][i] = tt_amount_of(i, yyjson_obj_get(entry, "requests"));
        }
    }
}

struct tt_size vpa_size(struct vpa_pass *vpa, yyjson_val *spec, enum vpa_list list)
{
    const struct vpa_container *container = vpa_container(vpa, tt_json_get_str(spec, "name"));
    struct tt_size size = tt_size_of(spec);
    if (container == NULL) {
        return size;
    }
    bool scales =
        !tt_str_eq_c(tt_json_get_str(container->policy, "controlledValues"), "RequestsOnly");
    for (enum tt_resource i = 0; i < TT_RESOURCES; i++) {
        /* The template's ratio is exact, whereas the pod's has been rounded. */
        if (scales && container->lists[list][i] > 0 && size.limits[i] > 0 &&
            container->base.limits[i] > 0 && size.requests[i] != container->lists[list][i]) {
            size.requests[i] = container->base.requests[i];
            size.limits[i] = container->base.limits[i];
        }
    }
    return tt_vpa_size(container->policy, &size, container->lists[list]);
}

/* ---- HPAs and LimitRanges ---- */

static void hold(struct vpa_pass *vpa, struct tt_str resource, struct tt_str only)
{
    for (size_t i = 0; i < vpa->container_count; i++) {
        struct vpa_container *container = &vpa->containers[i];
        for (enum tt_resource k = 0; k < TT_RESOURCES; k++) {
            if (tt_str_eq_c(resource, tt_resource_name(k)) &&
                (only.len == 0 || tt_str_eq(only, container->name))) {
                container->is_held[k] = true;
                container->lists[VPA_NEW][k] = container->lists[VPA_PREVIOUS][k] = 0;
            }
        }
    }
}

static int read_hpa(void *ctx, const struct tt_view *hpa, struct tt_err *err)
{
    struct vpa_pass *vpa = ctx;
    yyjson_val *metrics = tt_json_get(hpa->root, "spec.metrics"), *metric;
    size_t i, n;
    (void)err; /* cannot fail */
    if (!tt_str_eq(tt_view_str(hpa, "spec.scaleTargetRef.name"), vpa->target.ref.name) ||
        !tt_str_eq(tt_view_str(hpa, "spec.scaleTargetRef.kind"),
                   tt_view_str(vpa->view, "spec.targetRef.kind"))) {
        return TT_OK;
    }
    if (yyjson_arr_size(metrics) == 0) {
        hold(vpa, TT_STR("cpu"), TT_STR(""));
    }
    yyjson_arr_foreach(metrics, i, n, metric)
    {
        hold(vpa, tt_json_get_str(metric, "resource.name"), TT_STR(""));
        hold(vpa, tt_json_get_str(metric, "containerResource.name"),
             tt_json_get_str(metric, "containerResource.container"));
    }
    return TT_OK;
}

static void narrow(struct vpa_container *container, enum tt_resource i, yyjson_val *limit)
{
    int64_t least = tt_amount_of(i, yyjson_obj_get(limit, "min"));
    int64_t most = tt_amount_of(i, yyjson_obj_get(limit, "max"));
    if (container->base.limits[i] > 0) { /* the limit grows with the request */
        most = (int64_t)((tt_i128)most * container->base.requests[i] / container->base.limits[i]);
    }
    container->least[i] = least > container->least[i] ? least : container->least[i];
    if (most > 0 && (container->most[i] == 0 || most < container->most[i])) {
        container->most[i] = most;
    }
}

static int read_limit_range(void *ctx, const struct tt_view *range, struct tt_err *err)
{
    struct vpa_pass *vpa = ctx;
    yyjson_val *limit;
    size_t i, n;
    (void)err; /* cannot fail */
    yyjson_arr_foreach(tt_json_get(range->root, "spec.limits"), i, n, limit)
    {
        bool applies = tt_str_eq_c(tt_json_get_str(limit, "type"), "Container");
        for (size_t k = 0; applies && k < vpa->container_count; k++) {
            narrow(&vpa->containers[k], TT_CPU, limit);
            narrow(&vpa->containers[k], TT_MEMORY, limit);
        }
    }
    return TT_OK;
}

/* ---- pods ---- */

static yyjson_val *status_of(const struct tt_view *pod, struct tt_str name)
{
    yyjson_val *status;
    size_t i, n;
    yyjson_arr_foreach(tt_json_get(pod->root, "status.containerStatuses"), i, n, status)
    {
        if (tt_str_eq(tt_json_get_str(status, "name"), name)) {
            return status;
        }
    }
    return NULL;
}

/* Returns the time of the container's latest OOM kill, or 0. */
static uint64_t oom_time(yyjson_val *status)
{
    yyjson_val *end = tt_json_get(status, "state.terminated");
    uint64_t at_ms = 0;
    end = end != NULL ? end : tt_json_get(status, "lastState.terminated");
    return tt_str_eq_c(tt_json_get_str(end, "reason"), "OOMKilled") &&
                   tt_time_parse(tt_json_get_str(end, "finishedAt"), &at_ms)
               ? at_ms
               : 0;
}

static bool is_decreased(const struct vpa_container *container, enum tt_resource resource)
{
    return container->lists[VPA_NEW][resource] < container->lists[VPA_PREVIOUS][resource];
}

static bool get_metrics(struct vpa_pass *vpa, const struct tt_view *pod, uint32_t window_ms,
                        struct tt_metrics *ret_metrics)
{
    const struct tt_metrics_target target = {pod->ref.ns, pod->ref.name, tt_view_uid(pod)};
    return tt_metric_store_get(vpa->metrics, &target, window_ms, ret_metrics);
}

static void read_usage(struct vpa_pass *vpa, const struct tt_view *pod, bool is_ready)
{
    struct tt_metrics metrics;
    bool is_known = get_metrics(vpa, pod, TT_METRICS_WINDOW_MAX_MS, &metrics);
    vpa->has_unmeasured_pod |= is_ready && !is_known;
    for (size_t i = 0; is_known && i < metrics.container_count; i++) {
        struct vpa_container *container = vpa_container(vpa, tt_str_c(metrics.containers[i].name));
        const struct tt_resource_usage *usage = &metrics.containers[i].usage;
        if (container != NULL) {
            struct tt_resource_usage *live = &container->live;
            container->has_live = true;
            live->cpu_nanocores = VPA_MAX(live->cpu_nanocores, usage->cpu_nanocores);
            live->memory_bytes = VPA_MAX(live->memory_bytes, usage->memory_bytes);
            live->throttled_permille = VPA_MAX(live->throttled_permille, usage->throttled_permille);
        }
    }
}

/* Returns which probe the container has failed since the phase began, or NULL. */
static const char *find_probe_failure(const struct vpa_pass *vpa, const struct tt_view *pod,
                                      const struct vpa_container *container, yyjson_val *status)
{
    uint64_t since_ms = 0, ended_ms = 0, started_ms = 0;
    /* A restart that the resizePolicy causes is expected, and so is the start of a new pod. */
    const struct tt_size from = {.requests = {container->lists[VPA_PREVIOUS][TT_CPU],
                                              container->lists[VPA_PREVIOUS][TT_MEMORY]}};
    const struct tt_size to = {
        .requests = {container->lists[VPA_NEW][TT_CPU], container->lists[VPA_NEW][TT_MEMORY]}};
    (void)tt_view_condition_true(pod, "ContainersReady", &since_ms);
    (void)tt_time_parse(tt_json_get_str(status, "lastState.terminated.finishedAt"), &ended_ms);
    (void)tt_time_parse(tt_json_get_str(status, "lastState.terminated.startedAt"), &started_ms);
    if (ended_ms >= vpa->phase_ms &&
        (started_ms > vpa->phase_ms || !tt_size_needs_restart(container->spec, &from, &to))) {
        return "failed a probe or crashed";
    }
    (void)tt_time_parse(tt_json_get_str(status, "state.running.startedAt"), &started_ms);
    bool was_ready = since_ms > started_ms; /* this instance caused the last transition */
    bool is_late = vpa->pass->now_ms > started_ms + START_MS_MAX;
    return tt_json_get(status, "state.running") != NULL && since_ms >= vpa->phase_ms &&
                   !yyjson_is_true(yyjson_obj_get(status, "ready")) && (was_ready || is_late)
               ? "failed its readiness probe"
               : NULL;
}

/* Returns how a container with decreased requests has suffered since the phase began, or NULL. */
static const char *find_symptom(struct vpa_pass *vpa, const struct tt_view *pod,
                                const struct vpa_container *container,
                                const struct tt_metrics *metrics)
{
    yyjson_val *status = status_of(pod, container->name);
    if (is_decreased(container, TT_MEMORY) && oom_time(status) >= vpa->phase_ms) {
        return "was OOM-killed";
    }
    for (size_t i = 0; is_decreased(container, TT_CPU) && i < metrics->container_count; i++) {
        if (tt_str_eq_c(container->name, metrics->containers[i].name) &&
            metrics->containers[i].usage.throttled_permille > THROTTLED_PERMILLE_MAX) {
            return "was throttled";
        }
    }
    if (!(is_decreased(container, TT_CPU) || is_decreased(container, TT_MEMORY)) ||
        (vpa->phase == VPA_APPLIED && vpa->pass->now_ms - vpa->phase_ms > WATCH_MS)) {
        return NULL;
    }
    return find_probe_failure(vpa, pod, container, status);
}

static void find_regression(struct vpa_pass *vpa, const struct tt_view *pod, bool is_canary)
{
    struct tt_metrics metrics;
    if (!get_metrics(vpa, pod, THROTTLE_WINDOW_MS, &metrics)) {
        metrics.container_count = 0;
    }
    vpa->is_canary_measured |= is_canary && metrics.container_count > 0;
    for (size_t i = 0; i < vpa->container_count && vpa->regression == NULL; i++) {
        const char *symptom = find_symptom(vpa, pod, &vpa->containers[i], &metrics);
        if (symptom != NULL) {
            vpa->regression = tt_arena_printf(vpa->pass->arena, "container %.*s of pod %.*s %s",
                                              TT_STR_ARG(vpa->containers[i].name),
                                              TT_STR_ARG(pod->ref.name), symptom);
        }
    }
}

/* Returns the memory limit that the container had at its OOM kill at `oom_ms`, which the pod's
 * status does not record. A node can report a kill together with the resize that followed it, so a
 * kill early in a phase counts for the limit before that phase if it is lower. */
static int64_t limit_at_kill(struct vpa_pass *vpa, yyjson_val *spec, yyjson_val *status,
                             uint64_t oom_ms)
{
    int64_t limit = tt_size_of(status).limits[TT_MEMORY];
    limit = limit > 0 ? limit : tt_size_of(spec).limits[TT_MEMORY];
    if (vpa->phase == VPA_NONE || oom_ms > vpa->phase_ms + RESIZE_MS_MAX) {
        return limit;
    }
    const struct tt_size before =
        vpa_size(vpa, spec, vpa->phase == VPA_ROLLED_BACK ? VPA_NEW : VPA_PREVIOUS);
    return VPA_MIN(limit, before.limits[TT_MEMORY]);
}

static void read_container(struct vpa_pass *vpa, const struct tt_view *pod, yyjson_val *spec,
                           struct vpa_pod *info)
{
    struct tt_str name = tt_json_get_str(spec, "name");
    struct vpa_container *container = vpa_container(vpa, name);
    yyjson_val *status = status_of(pod, name);
    const struct tt_size size = tt_size_of(spec), actual = tt_size_of(status);
    info->is_settled &= tt_size_equal(&size, &actual);
    if (container == NULL) {
        return;
    }
    for (enum vpa_list list = VPA_NEW; list <= VPA_PREVIOUS; list++) {
        const struct tt_size desired = vpa_size(vpa, spec, list);
        info->has[list] &= tt_size_equal(&size, &desired);
        info->restarts_on_rollback |=
            list == VPA_PREVIOUS && tt_size_needs_restart(spec, &size, &desired);
    }
    for (enum tt_resource i = 0; i < TT_RESOURCES; i++) {
        if (container->base.requests[i] == 0 && vpa->phase == VPA_NONE) {
            container->defaulted[i] = size.requests[i];
        }
    }
    uint64_t oom_ms = oom_time(status);
    if (oom_ms > vpa_time(vpa, "status.floorsTime") && oom_ms >= vpa->phase_ms &&
        oom_ms + OOM_AGE_MS_MAX > vpa->pass->now_ms) {
        int64_t limit = limit_at_kill(vpa, spec, status, oom_ms);
        container->oom_memory = VPA_MAX(container->oom_memory, limit);
    }
}

static int read_pod(void *ctx, const struct tt_view *pod, struct tt_err *err)
{
    struct vpa_pass *vpa = ctx;
    struct tt_str phase = tt_view_str(pod, "status.phase");
    yyjson_val *spec;
    size_t i, n;
    (void)err; /* cannot fail */
    if (!tt_vpa_owns(vpa->view->root, yyjson_obj_get(pod->root, "metadata")) ||
        tt_view_is_deleting(pod) || tt_str_eq_c(phase, "Succeeded")) {
        return TT_OK;
    }
    struct vpa_pod info = {
        .item = pod->item,
        .is_ready = tt_view_condition_true(pod, "Ready", NULL),
        .is_settled = true,
        .is_deferred = tt_view_condition_true(pod, "PodResizePending", NULL),
        .has = {true, true},
        .is_canary = tt_str_eq(pod->ref.name, tt_view_str(vpa->view, "status.rollout.pod"))};
    yyjson_arr_foreach(tt_json_get(pod->root, "spec.containers"), i, n, spec)
    {
        read_container(vpa, pod, spec, &info);
    }
    read_usage(vpa, pod, info.is_ready);
    if (info.has[VPA_NEW] && (vpa->phase == VPA_CANARY || vpa->phase == VPA_APPLIED)) {
        find_regression(vpa, pod, info.is_canary);
    }
    if (!tt_str_eq_c(phase, "Failed") && vpa->pod_count < VPA_PODS_MAX) {
        vpa->pods[vpa->pod_count++] = info;
        vpa->ready_count += info.is_ready;
    }
    return TT_OK;
}

int vpa_observe(struct vpa_pass *vpa, struct tt_err *err)
{
    const struct tt_str ns = vpa->view->ref.ns;
    const struct tt_object_ref pods = {.resource = TT_STR("pods"), .ns = ns};
    const struct tt_object_ref ranges = {.resource = TT_STR("limitranges"), .ns = ns};
    const struct tt_object_ref hpas = {TT_STR("autoscaling"), TT_STR("horizontalpodautoscalers"),
                                       ns, TT_STR("")};
    yyjson_val *job = tt_json_get(vpa->target.root, "spec.jobTemplate"), *spec;
    size_t i, n;
    yyjson_arr_foreach(
        tt_json_get(job != NULL ? job : vpa->target.root, "spec.template.spec.containers"), i, n,
        spec)
    {
        vpa_add_container(vpa, tt_json_get_str(spec, "name"), spec);
    }
    vpa->pods = tt_arena_alloc(vpa->pass->arena, VPA_PODS_MAX * sizeof *vpa->pods);
    if (vpa->pods == NULL) {
        return TT_TOO_LARGE(err, "the pass");
    }
    struct tt_pass_search search = {&hpas, vpa->target.ref.name, read_hpa, vpa};
    int r = tt_pass_search(vpa->pass, &search, err);
    if (r == TT_OK) {
        r = tt_pass_each(vpa->pass, &ranges, read_limit_range, vpa, err);
    }
    search = (struct tt_pass_search){&pods, vpa->target.ref.name, read_pod, vpa};
    return r != TT_OK ? r : tt_pass_search(vpa->pass, &search, err);
}
