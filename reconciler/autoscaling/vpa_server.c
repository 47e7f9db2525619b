/* Sizes a Server from the usage of its Node. A new instance type is recorded in the Server's status
 * only while the Server is stopped, and the provider applies it at the next start.
 *
 * Failure: if the smaller machine is saturated, the previous type returns at the next stop. If it
 * fails its first start, the previous type returns at once. A type that admission denies is only
 * recommended. */
#include "api/admission/review.h"
#include "model/kinds/infra/power.h"
#include "reconciler/autoscaling/vpa.h"

#define STARTED "status.rollout.started"
enum { SATURATED_PERCENT = 90, WINDOW_MS_MIN = 240000, HOLD_MS = 8 * 86400 * 1000 };

/* Reports whether the Node runs on the Server, whose name any tenant can choose. */
static bool has_address(const struct tt_view *node, const struct tt_view *server)
{
    struct tt_str address = tt_view_str(server, "status.address");
    yyjson_val *entry;
    size_t i, n;
    yyjson_arr_foreach(tt_json_get(node->root, "status.addresses"), i, n, entry)
    {
        if (address.len > 0 && tt_str_eq(address, tt_json_get_str(entry, "address"))) {
            return true;
        }
    }
    return false;
}

int vpa_observe_server(struct vpa_pass *vpa, struct tt_err *err)
{
    const struct tt_object_ref ref = {TT_STR(""), TT_STR("nodes"), TT_STR(""),
                                      vpa->target.ref.name};
    const struct tt_metrics_target target = {TT_STR(""), ref.name, TT_STR("")};
    struct tt_view node;
    struct tt_metrics metrics;
    int r = tt_pass_get(vpa->pass, &ref, &node, err);
    if (r != TT_OK || node.root == NULL || !has_address(&node, &vpa->target)) {
        vpa_report(vpa, true, "NoMetrics",
                   "no Node has the Server's name and address; run the node agent on the machine");
        return r;
    }
    vpa->workload = (struct tt_workload_ref){TT_STR(""), TT_STR("Node"), ref.name};
    vpa_add_container(vpa, TT_STR("machine"), NULL);
    /* A shorter window is dominated by the machine's start. */
    if (tt_metric_store_get(vpa->metrics, &target, TT_METRICS_WINDOW_MAX_MS, &metrics) &&
        metrics.window_ms >= WINDOW_MS_MIN) {
        vpa->containers[0].has_live = true;
        vpa->containers[0].live = metrics.usage;
    }
    return TT_OK;
}

/* Replaces the type in the spec. Only the provider knows which of its settings is the type, so
 * each candidate that is present gets it. Returns whether any setting changed. */
static bool replace_type(struct vpa_pass *vpa, struct tt_object *server, struct tt_str type)
{
    static const char *const paths[] = {"spec.aws.instanceType", "spec.settings.instanceType",
                                        "spec.settings.size", "spec.settings.type",
                                        "spec.settings.flavor"};
    bool is_changed = false;
    for (size_t i = 0; i < sizeof paths / sizeof paths[0]; i++) {
        yyjson_mut_val *setting = tt_json_mut_get(server->root, paths[i]);
        if (setting != NULL && !tt_str_eq(tt_json_mut_str_of(setting), type)) {
            vpa->is_full |= !tt_json_set_str(server->doc, server->root, paths[i], type);
            is_changed = true;
        }
    }
    return is_changed;
}

/* Submits a dry-run creation of `server` to the policies and webhooks. The type in a spec is
 * immutable, so a rule that restricts it need not match updates. */
static int review_creation(struct vpa_pass *vpa, struct tt_object *server, struct tt_str type,
                           struct tt_err *err)
{
    struct tt_pass *pass = vpa->pass;
    struct tt_admission admission = {.version = pass->version,
                                     .arena = pass->arena,
                                     .kinds = pass->kinds,
                                     .reviews = pass->reviews,
                                     .deputy = pass->deputy,
                                     .now_ms = pass->now_ms};
    struct tt_review review = {.operation = TT_REVIEW_CREATE,
                               .kind = server->kind,
                               .ns = vpa->target.ref.ns,
                               .name = vpa->target.ref.name};
    bool is_mutated = false;
    int r = tt_review_mutate(&admission, &review, server, &is_mutated, err);
    if (r != TT_OK) {
        return r;
    }
    if (is_mutated && replace_type(vpa, server, type)) {
        return TT_FAIL(err, TT_EFORBIDDEN, "a mutating policy or webhook replaces the type");
    }
    review.doc = server->doc;
    review.object = server->root;
    return tt_review_validate(&admission, &review, err);
}

/* Reports whether the VPA's author could create the Server with `type`, or its spec has that type.
 * Otherwise reports the denial, or marks the pass as pending if a webhook must be called. */
static bool is_admitted(struct vpa_pass *vpa, struct tt_str type)
{
    struct tt_reviews *reviews = vpa->pass->reviews;
    struct tt_object server;
    struct tt_err why;
    tt_err_init(&why);
    int r = tt_pass_edit(vpa->pass, &vpa->target, &server, &why);
    if (r == TT_OK && reviews != NULL && replace_type(vpa, &server, type)) {
        /* A new object has neither, and a change would repeat the webhook calls. */
        (void)tt_json_remove_path(server.root, "status");
        (void)tt_json_remove_path(server.root, "metadata.resourceVersion");
        reviews->is_dry_run = true;
        r = review_creation(vpa, &server, type, &why);
        reviews->is_dry_run = false;
    }
    vpa->pass->is_pending |= r == TT_EPENDING;
    if (r != TT_OK && r != TT_EPENDING) {
        vpa_report(vpa, true, "InstanceTypeDenied",
                   "admission denies a Server with the instance type %.*s: %s", TT_STR_ARG(type),
                   tt_err_cause(&why));
    }
    return r == TT_OK;
}

static int set_type(struct vpa_pass *vpa, struct tt_str type, struct tt_err *err)
{
    struct tt_object server;
    int r = tt_pass_edit(vpa->pass, &vpa->target, &server, err);
    if (r != TT_OK) {
        return r;
    }
    vpa->is_full |= !tt_json_set_str(server.doc, server.root, "status.instanceType", type);
    tt_pass_event(vpa->pass, &vpa->target, TT_EVENT_NORMAL, "Resized",
                  "VerticalPodAutoscaler %.*s changed the instance type to %.*s",
                  TT_STR_ARG(vpa->view->ref.name), TT_STR_ARG(type));
    return tt_pass_update_status(vpa->pass, &vpa->target, &server, err);
}

static void record(struct vpa_pass *vpa, struct tt_str type, struct tt_str previous)
{
    yyjson_mut_doc *doc = vpa->object.doc;
    vpa_set(vpa, "status.rollout.instanceType", yyjson_mut_strncpy(doc, type.ptr, type.len));
    vpa_set(vpa, "status.rollout.previousInstanceType",
            yyjson_mut_strncpy(doc, previous.ptr, previous.len));
}

/* Records that the new type works. The type was set during a stop, so a running machine has it. */
static void record_start(struct vpa_pass *vpa)
{
    if (vpa->phase == VPA_APPLIED &&
        tt_str_eq_c(tt_view_str(&vpa->target, "status.powerState"), "Running")) {
        vpa_set(vpa, STARTED, yyjson_mut_true(vpa->object.doc));
    }
}

static bool has_failed_to_start(const struct vpa_pass *vpa)
{
    return tt_str_eq_c(tt_json_get_str(tt_view_condition(&vpa->target, "Ready"), "reason"),
                       "StartFailed");
}

/* Returns why the change from `previous` to `current` must be undone, or NULL. */
static const char *find_regression(const struct vpa_pass *vpa,
                                   const struct tt_instance_type *current,
                                   const struct tt_instance_type *previous)
{
    const struct tt_resource_usage *live = &vpa->containers[0].live;
    if (has_failed_to_start(vpa) && !yyjson_is_true(tt_json_get(vpa->view->root, STARTED))) {
        return "the machine did not start";
    }
    if (current->millicores < previous->millicores &&
        live->cpu_nanocores / 10000 > (uint64_t)current->millicores * SATURATED_PERCENT) {
        return "the machine's CPU was saturated";
    }
    return current->memory_bytes < previous->memory_bytes &&
                   live->memory_bytes > (uint64_t)current->memory_bytes * SATURATED_PERCENT / 100
               ? "the machine's memory was saturated"
               : NULL;
}

/* Watches the latest change. Returns true while a rollback keeps the previous type. */
static bool watch(struct vpa_pass *vpa, const struct tt_prices *prices, struct tt_price_query query,
                  const struct tt_instance_type *current)
{
    struct tt_instance_type previous;
    query.sku = tt_view_str(vpa->view, "status.rollout.previousInstanceType");
    const char *cause =
        vpa->phase == VPA_APPLIED && tt_price_type(prices, &query, vpa->pass->now_ms, &previous)
            ? find_regression(vpa, current, &previous)
            : NULL;
    if (cause != NULL) {
        vpa_enter(vpa, VPA_ROLLED_BACK, TT_STR(""), cause);
        record(vpa, current->sku, query.sku);
        tt_pass_event(vpa->pass, vpa->view, TT_EVENT_WARNING, "RolledBack",
                      "Restoring the instance type %.*s at the next start: %s",
                      TT_STR_ARG(query.sku), cause);
    }
    return vpa->phase == VPA_ROLLED_BACK && vpa->pass->now_ms - vpa->phase_ms < HOLD_MS;
}

static int apply(struct vpa_pass *vpa, const struct tt_instance_type *current,
                 const struct tt_instance_type *best, struct tt_err *err)
{
    int64_t history_s =
        tt_view_i64(vpa->view, "spec.updatePolicy.minHistorySeconds", VPA_HISTORY_S);
    bool is_smaller =
        best->millicores < current->millicores || best->memory_bytes < current->memory_bytes;
    if (tt_str_eq(best->sku, current->sku) ||
        (is_smaller && (int64_t)vpa->containers[0].estimate.history_s < history_s)) {
        return TT_OK;
    }
    if (!tt_server_is_stopped(vpa->target.root)) {
        vpa_report(vpa, false, "AwaitingStop",
                   "the instance type changes while the Server is stopped");
        return TT_OK;
    }
    if (!is_admitted(vpa, best->sku)) {
        return TT_OK;
    }
    vpa_enter(vpa, VPA_APPLIED, TT_STR(""), "");
    record(vpa, best->sku, current->sku);
    return set_type(vpa, best->sku, err);
}

/* Publishes the cheapest type that fits the estimate. Returns false if there is none. */
static bool choose(struct vpa_pass *vpa, const struct tt_prices *prices,
                   const struct tt_price_query *query, const struct tt_instance_type *current,
                   struct tt_instance_type *ret_best)
{
    const int64_t *target = vpa->containers[0].estimate.target;
    const struct tt_instance_type needed = {
        .millicores = target[TT_CPU] > 0 ? target[TT_CPU] : current->millicores,
        .memory_bytes = target[TT_MEMORY] > 0 ? target[TT_MEMORY] : current->memory_bytes};
    char text[TT_MONEY_TEXT_SIZE];
    if (!vpa->containers[0].has_estimate) {
        return false;
    }
    if (!tt_price_cheapest_type(prices, query, &needed, vpa->pass->now_ms, ret_best)) {
        *ret_best = *current;
        vpa_report(vpa, true, "NoInstanceType",
                   "no PriceBook has a type of this family that is large enough");
    }
    int64_t saving = tt_money_scale(current->rate - ret_best->rate, TT_HOURS_PER_MONTH, 1);
    vpa_set(vpa, "status.recommendation.instanceType",
            yyjson_mut_strncpy(vpa->object.doc, ret_best->sku.ptr, ret_best->sku.len));
    vpa_set(vpa, "status.recommendation.monthlySaving",
            yyjson_mut_strcpy(vpa->object.doc, tt_arena_printf(vpa->pass->arena, "%s %s",
                                                               tt_money_format(saving, 2, text),
                                                               tt_prices_currency(prices))));
    return true;
}

int vpa_size_server(struct vpa_pass *vpa, struct tt_err *err)
{
    const struct tt_prices *prices = tt_price_cache_get(vpa->prices, vpa->pass->version);
    struct tt_price_query query = tt_price_query_of_server(tt_json_get(vpa->target.root, "spec"));
    struct tt_str chosen = tt_view_str(&vpa->target, "status.instanceType");
    struct tt_str previous = tt_view_str(vpa->view, "status.rollout.previousInstanceType");
    struct tt_instance_type current, best;
    record_start(vpa);
    query.sku = chosen.len > 0 ? chosen : query.sku;
    if (!tt_price_type(prices, &query, vpa->pass->now_ms, &current)) {
        vpa_report(vpa, true, "Unpriced",
                   "no PriceBook has the price, cpu and memory of the instance type \"%.*s\"",
                   TT_STR_ARG(query.sku));
        return TT_OK;
    }
    bool has_best = choose(vpa, prices, &query, &current, &best);
    if (!vpa->may_act) {
        return TT_OK;
    }
    if (tt_json_get(vpa->target.root, "spec.aws") == NULL &&
        !yyjson_is_true(tt_json_get(vpa->target.root, "status.resizable"))) {
        vpa_report(vpa, false, "RecommendationOnly",
                   "the provider \"%.*s\" does not report that it can resize a machine, so the "
                   "recommendation is not applied",
                   TT_STR_ARG(query.provider));
        return TT_OK;
    }
    if (!watch(vpa, prices, query, &current)) {
        return has_best ? apply(vpa, &current, &best, err) : TT_OK;
    }
    bool is_down = tt_server_is_stopped(vpa->target.root) || has_failed_to_start(vpa);
    return is_down && !tt_str_eq(previous, current.sku) && is_admitted(vpa, previous)
               ? set_type(vpa, previous, err)
               : TT_OK;
}
