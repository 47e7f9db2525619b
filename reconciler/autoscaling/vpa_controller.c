/* Reconciles VerticalPodAutoscalers: finds the target, observes its pods, publishes the
 * recommendation and, unless the mode is Off, applies it with the permissions of its author.
 * Metrics are not in the store, so the controller polls.
 *
 * Failure: the Ready condition names the cause. Without usage, nothing is changed. */
#include <stdarg.h>
#include <stdio.h>

#include "api/admission/plugins/autoscaling/vpa.h"
#include "lib/json/build.h"
#include "reconciler/autoscaling/autoscaling.h"
#include "reconciler/autoscaling/vpa.h"
#include "reconciler/engine/deputy.h"
#include "reconciler/engine/pass_usage.h"

enum {
    STEP_PERCENT = 5,
    DAY_S = 86400,
    MINUTE_MS = 60000,
    OFF_POLL_MS = 60000,
    FIRST_POLL_MS = 2000
};

struct vpa_controller {
    struct tt_controller base;
    struct tt_metric_store *metrics; /* borrowed */
    struct tt_price_cache prices;
    struct tt_rbac *rbac; /* referenced; NULL until needed */
};

void vpa_report(struct vpa_pass *vpa, bool is_failing, const char *reason, const char *fmt, ...)
{
    char text[1024];
    va_list args;
    va_start(args, fmt);
    (void)vsnprintf(text, sizeof text, fmt, args); /* may truncate */
    va_end(args);
    struct tt_str valid = tt_utf8_head(tt_str_c(text), sizeof text - 8);
    vpa->reason = reason;
    vpa->is_failing = is_failing;
    vpa->message = tt_arena_printf(vpa->pass->arena, "%.*s", TT_STR_ARG(valid));
    vpa->is_full |= vpa->message == NULL;
}

void vpa_set(struct vpa_pass *vpa, const char *dotted, yyjson_mut_val *value)
{
    vpa->is_full |= value == NULL || !tt_json_set(vpa->object.doc, vpa->object.root, dotted, value);
}

void vpa_set_time(struct vpa_pass *vpa, const char *dotted)
{
    char text[TT_TIME_TEXT_SIZE];
    (void)tt_time_format(vpa->pass->now_ms, text);
    vpa_set(vpa, dotted, yyjson_mut_strcpy(vpa->object.doc, text));
}

uint64_t vpa_time(const struct vpa_pass *vpa, const char *dotted)
{
    uint64_t at_ms = 0;
    return tt_time_parse(tt_view_str(vpa->view, dotted), &at_ms) ? VPA_MIN(at_ms, vpa->pass->now_ms)
                                                                 : 0;
}

yyjson_mut_val *vpa_amounts(struct vpa_pass *vpa, const int64_t amounts[TT_RESOURCES])
{
    char text[TT_RESOURCES][TT_QUANTITY_TEXT_SIZE];
    struct tt_str values[TT_RESOURCES];
    for (enum tt_resource i = 0; i < TT_RESOURCES; i++) {
        values[i] = amounts[i] > 0 ? tt_amount_format(i, amounts[i], text[i]) : TT_STR("");
    }
    return TT_JSON_BUILD(vpa->object.doc, "{cpu: %?, memory: %?}", TT_IN(values[TT_CPU]),
                         TT_IN(values[TT_MEMORY]));
}

int64_t vpa_clamp(const struct vpa_container *container, enum tt_resource resource, int64_t amount)
{
    amount = VPA_MAX(amount, container->least[resource]);
    return container->most[resource] > 0 ? VPA_MIN(amount, container->most[resource]) : amount;
}

static void set_condition(struct vpa_pass *vpa, const char *type, bool is_true, const char *reason,
                          const char *message)
{
    const struct tt_condition condition = {type, is_true ? "True" : "False", reason,
                                           tt_str_c(message != NULL ? message : "")};
    vpa->is_full |= !tt_object_set_condition(&vpa->object, &condition, vpa->pass->now_ms, false);
}

/* ---- recommendations ---- */

/* Keeps the published amount unless the new one differs by a step, which limits status writes. The
 * live window forgets a memory peak, so memory drops only just after the summaries are stored. */
static int64_t steady(const struct vpa_pass *vpa, enum tt_resource resource, int64_t amount,
                      yyjson_val *published)
{
    int64_t before = tt_amount_of(resource, published);
    uint64_t minute = vpa->pass->now_ms % TT_USAGE_HOUR_MS / MINUTE_MS;
    bool may_drop = resource == TT_CPU || (minute >= 5 && minute < 10);
    return before > 0 &&
                   (!vpa_differs(amount, before, STEP_PERCENT) || (amount < before && !may_drop))
               ? before
               : amount;
}

/* Caps the container's estimate and returns its entry of containerRecommendations. */
static yyjson_mut_val *publish(struct vpa_pass *vpa, struct vpa_container *container)
{
    yyjson_val *old =
        tt_vpa_entry(tt_json_get(vpa->view->root, "status.recommendation.containerRecommendations"),
                     container->name);
    struct vpa_estimate *estimate = &container->estimate;
    int64_t uncapped[TT_RESOURCES] = {0};
    for (enum tt_resource i = 0; i < TT_RESOURCES; i++) {
        if (!tt_vpa_controls(container->policy, i)) {
            estimate->lower[i] = estimate->target[i] = estimate->upper[i] = 0;
            continue;
        }
        uncapped[i] = steady(vpa, i, estimate->target[i], yyjson_obj_get(old, "uncappedTarget"));
        uncapped[i] = VPA_MAX(uncapped[i], container->lists[VPA_FLOOR][i]);
        int64_t lower = steady(vpa, i, estimate->lower[i], yyjson_obj_get(old, "lowerBound"));
        int64_t upper = steady(vpa, i, estimate->upper[i], yyjson_obj_get(old, "upperBound"));
        estimate->target[i] = vpa_clamp(container, i, uncapped[i]);
        estimate->lower[i] = vpa_clamp(container, i, VPA_MIN(lower, uncapped[i]));
        estimate->upper[i] = vpa_clamp(container, i, VPA_MAX(upper, uncapped[i]));
    }
    return TT_JSON_BUILD(
        vpa->object.doc,
        "{containerName: %, target: %, lowerBound: %, upperBound: %, uncappedTarget: %}",
        TT_IN(container->name), TT_IN(vpa_amounts(vpa, estimate->target)),
        TT_IN(vpa_amounts(vpa, estimate->lower)), TT_IN(vpa_amounts(vpa, estimate->upper)),
        TT_IN(vpa_amounts(vpa, uncapped)));
}

static int estimate(struct vpa_pass *vpa, struct vpa_container *container, struct tt_err *err)
{
    struct tt_usage_hour *hours = vpa->hours;
    const struct tt_usage_query query = {.workload = vpa->workload,
                                         .container = container->spec != NULL ? container->name
                                                                              : TT_STR("")};
    struct vpa_usage usage = {.hours = hours,
                              .now_ms = vpa->pass->now_ms,
                              .has_live = container->has_live,
                              .live = container->live};
    if (!tt_vpa_controls(container->policy, TT_CPU) &&
        !tt_vpa_controls(container->policy, TT_MEMORY)) {
        return TT_OK;
    }
    /* A container that is OOM-killed as it starts may never be sampled. */
    usage.has_live |= container->lists[VPA_FLOOR][TT_MEMORY] > 0;
    int r = tt_pass_usage(vpa->pass, &query, hours, &usage.hour_count, err);
    container->has_estimate = r == TT_OK && vpa_recommend(&usage, &container->estimate);
    return r;
}

static int recommend(struct vpa_pass *vpa, struct tt_err *err)
{
    yyjson_mut_val *entries = yyjson_mut_arr(vpa->object.doc);
    uint64_t history_s = UINT64_MAX;
    for (size_t i = 0; i < vpa->container_count; i++) {
        struct vpa_container *container = &vpa->containers[i];
        int r = estimate(vpa, container, err);
        if (r != TT_OK) {
            return r;
        }
        if (container->has_estimate) {
            vpa->is_full |= !yyjson_mut_arr_append(entries, publish(vpa, container));
            history_s = VPA_MIN(history_s, container->estimate.history_s);
        }
    }
    if (yyjson_mut_arr_size(entries) == 0) {
        bool is_new = vpa->pass->now_ms - vpa_time(vpa, "metadata.creationTimestamp") < MINUTE_MS;
        tt_pass_requeue_after(vpa->pass, is_new ? FIRST_POLL_MS : OFF_POLL_MS);
        return TT_OK; /* an earlier recommendation stays */
    }
    bool is_short = history_s < DAY_S;
    vpa_set(vpa, "status.recommendation.containerRecommendations", entries);
    set_condition(vpa, "LowConfidence", is_short, is_short ? "ShortHistory" : "EnoughHistory",
                  is_short ? "less than a day of usage is recorded" : "");
    return TT_OK;
}

/* ---- passes ---- */

static bool is_supported(struct tt_str kind)
{
    static const char *const kinds[] = {
        "Deployment", "StatefulSet", "DaemonSet", "ReplicaSet", "ReplicationController",
        "Job",        "CronJob",     "Server"};
    bool is_listed = false;
    for (size_t i = 0; i < sizeof kinds / sizeof kinds[0]; i++) {
        is_listed |= tt_str_eq_c(kind, kinds[i]);
    }
    return is_listed;
}

static int find_target(struct vpa_pass *vpa, struct tt_err *err)
{
    static const char *const versions[] = {"apps/v1", "batch/v1", "v1", "infra.tutti.dev/v1"};
    struct tt_str name = tt_view_str(vpa->view, "spec.targetRef.name");
    struct tt_str kind_name = tt_view_str(vpa->view, "spec.targetRef.kind");
    const struct tt_kind *kind = NULL;
    /* Only built-in kinds, because the status would reveal parts of any other object. */
    for (size_t i = 0; kind == NULL && i < sizeof versions / sizeof versions[0]; i++) {
        kind = tt_kinds_kind(vpa->pass->kinds, tt_str_c(versions[i]), kind_name);
    }
    if (kind == NULL || !is_supported(kind_name)) {
        vpa_report(
            vpa, true, "ConfigUnsupported",
            "kind %.*s is not supported; use a Deployment, StatefulSet, DaemonSet, ReplicaSet, "
            "ReplicationController, Job, CronJob or Server",
            TT_STR_ARG(kind_name));
        return TT_OK;
    }
    const struct tt_object_ref ref = {kind->group, kind->plural, vpa->view->ref.ns, name};
    vpa->workload = (struct tt_workload_ref){ref.ns, kind_name, name};
    int r = tt_pass_get(vpa->pass, &ref, &vpa->target, err);
    if (r == TT_OK && vpa->target.root == NULL) {
        vpa_report(vpa, true, "TargetNotFound", "%.*s %.*s does not exist; correct spec.targetRef",
                   TT_STR_ARG(kind_name), TT_STR_ARG(name));
        tt_pass_requeue_after(vpa->pass, VPA_POLL_MS);
    }
    return r;
}

/* Yields to an earlier VPA, by name, that also changes the target. */
static int find_rival(void *ctx, const struct tt_view *other, struct tt_err *err)
{
    struct vpa_pass *vpa = ctx;
    (void)err; /* cannot fail */
    if (tt_vpa_is_active(other->root) && tt_str_cmp(other->ref.name, vpa->view->ref.name) < 0 &&
        tt_view_has_same(other, vpa->view, "spec.targetRef.kind") &&
        tt_view_has_same(other, vpa->view, "spec.targetRef.name")) {
        vpa_report(vpa, true, "Conflict",
                   "VerticalPodAutoscaler %.*s has the same target; delete one, or set its "
                   "updateMode to Off",
                   TT_STR_ARG(other->ref.name));
    }
    return TT_OK;
}

/* Sets vpa->may_act, and forgets the rollout of a VPA that no longer applies recommendations. */
static int authorize(struct vpa_controller *self, struct vpa_pass *vpa, struct tt_err *err)
{
    const struct tt_view *view = vpa->view;
    const struct tt_object_ref all = {view->ref.group, view->ref.resource, view->ref.ns,
                                      TT_STR("")};
    const struct tt_pass_search rivals = {&all, vpa->target.ref.name, find_rival, vpa};
    int r = tt_vpa_is_active(view->root) ? tt_pass_search(vpa->pass, &rivals, err) : TT_OK;
    if (r != TT_OK || !tt_vpa_is_active(view->root) || vpa->is_failing) {
        (void)tt_json_remove_path(vpa->object.root, "status.rollout"); /* may be absent */
        vpa->phase = VPA_NONE;
        return r;
    }
    struct tt_identity identity;
    struct tt_err cause;
    tt_err_init(&cause);
    r = tt_pass_identity(vpa->pass, &self->rbac, view->ref.ns, view->root, &identity, &cause);
    if (r == TT_OK && identity.is_restricted) {
        r = tt_authorize_vpa(&identity.admission, view->ref.ns,
                             tt_json_get(view->root, "spec.targetRef"), &cause);
    }
    vpa->may_act = r == TT_OK;
    vpa->pass->deputy = identity.deputy;
    if (r != TT_OK) {
        struct tt_str message = tt_pass_pause(vpa->pass, &identity, &cause);
        vpa_report(vpa, true, TT_REASON_PAUSED, "%.*s", TT_STR_ARG(message));
    }
    return TT_OK;
}

static void report_held(struct vpa_pass *vpa)
{
    for (size_t i = 0; i < vpa->container_count && vpa->reason == NULL; i++) {
        for (enum tt_resource k = 0; k < TT_RESOURCES; k++) {
            if (vpa->containers[i].is_held[k] && tt_vpa_controls(vpa->containers[i].policy, k)) {
                vpa_report(vpa, false, "SharedWithHPA",
                           "a HorizontalPodAutoscaler scales on %s, which is only recommended",
                           tt_resource_name(k));
            }
        }
    }
}

static int size_workload(struct vpa_pass *vpa, struct tt_err *err)
{
    int r = vpa_observe(vpa, err);
    if (r != TT_OK) {
        return r;
    }
    vpa->regression = vpa->may_act ? vpa->regression : NULL;
    vpa_protect(vpa);
    r = recommend(vpa, err);
    if (r == TT_OK && vpa->may_act) {
        r = vpa_roll_out(vpa, err);
        report_held(vpa);
    }
    vpa_write_lists(vpa);
    return r;
}

static int size_server(struct vpa_pass *vpa, struct tt_err *err)
{
    int r = vpa_observe_server(vpa, err);
    if (r != TT_OK) {
        return r;
    }
    vpa_protect(vpa);
    r = recommend(vpa, err);
    if (r == TT_OK) {
        r = vpa_size_server(vpa, err);
    }
    vpa_write_lists(vpa);
    return r;
}

static int write_status(struct vpa_pass *vpa, struct tt_err *err)
{
    bool is_provided = tt_json_mut_get(vpa->object.root, "status.recommendation") != NULL;
    set_condition(vpa, "RecommendationProvided", is_provided,
                  is_provided ? "Recommended" : "NoMetrics",
                  is_provided ? "" : "no usage of the target is known yet");
    if (vpa->reason == NULL) {
        vpa_report(vpa, false, is_provided ? "Recommended" : "AwaitingMetrics", "%s", "");
    }
    set_condition(vpa, "Ready", !vpa->is_failing, vpa->reason, vpa->message);
    vpa_set(vpa, "status.observedGeneration",
            yyjson_mut_sint(vpa->object.doc, tt_view_i64(vpa->view, "metadata.generation", 0)));
    return vpa->is_full ? TT_TOO_LARGE(err, "the pass")
                        : tt_pass_update_status(vpa->pass, vpa->view, &vpa->object, err);
}

static int reconcile_vpa(struct tt_controller *base, struct tt_pass *pass,
                         const struct tt_view *view, struct tt_err *err)
{
    struct vpa_controller *self = TT_CONTAINER_OF(base, struct vpa_controller, base);
    struct tt_str phase = tt_view_str(view, "status.rollout.phase");
    struct vpa_pass vpa = {.pass = pass,
                           .metrics = self->metrics,
                           .prices = &self->prices,
                           .view = view,
                           .phase = tt_str_eq_c(phase, "Canary")    ? VPA_CANARY
                                    : tt_str_eq_c(phase, "Applied") ? VPA_APPLIED
                                    : phase.len > 0                 ? VPA_ROLLED_BACK
                                                                    : VPA_NONE};
    vpa.phase_ms = vpa_time(&vpa, "status.rollout.startTime");
    tt_pass_requeue_after(pass, tt_vpa_is_active(view->root) ? VPA_POLL_MS : OFF_POLL_MS);
    vpa.hours = tt_arena_alloc(pass->arena, TT_USAGE_HOURS_MAX * sizeof *vpa.hours);
    int r = vpa.hours != NULL ? tt_pass_edit(pass, view, &vpa.object, err)
                              : TT_TOO_LARGE(err, "the pass");
    if (r == TT_OK) {
        r = find_target(&vpa, err);
    }
    if (r == TT_OK && vpa.target.root != NULL) {
        r = authorize(self, &vpa, err);
    }
    if (r == TT_OK && vpa.target.root != NULL) {
        r = tt_str_eq_c(vpa.workload.kind, "Server") ? size_server(&vpa, err)
                                                     : size_workload(&vpa, err);
    }
    return r != TT_OK ? r : write_status(&vpa, err);
}

static void controller_free(struct tt_controller *base)
{
    struct vpa_controller *self = TT_CONTAINER_OF(base, struct vpa_controller, base);
    tt_price_cache_fini(&self->prices);
    tt_rbac_unref(self->rbac);
    tt_free(self);
}

static const struct tt_controller declaration = {
    .name = "vertical-pod-autoscaler",
    .resource = {.group = TT_VPA_GROUP,
                 .plural = TT_VPA_RESOURCE,
                 .predicate = tt_predicate_generation_changed},
    .watches = {{.group = "infra.tutti.dev",
                 .plural = "servers",
                 .enqueue = TT_ENQUEUE_ALL_IN_NAMESPACE,
                 .delay_ms = VPA_BUSY_POLL_MS},
                TT_WATCH_REVOCATIONS},
    .reconcile_object = reconcile_vpa,
    .free = controller_free,
};

struct tt_controller *tt_vpa_controller_new(const struct tt_domain_env *env)
{
    struct vpa_controller *self = TT_NEW(struct vpa_controller);
    tt_controller_init(&self->base, &declaration);
    self->metrics = env->metrics;
    return &self->base;
}
