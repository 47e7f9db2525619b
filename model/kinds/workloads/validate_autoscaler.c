/* Defaulting, validation and table cells of HorizontalPodAutoscalers. */
#include "lib/json/build.h"
#include "model/kinds/workloads/hooks.h"
#include "model/render/table_cells.h"
#include "model/schema/quantity.h"
#include "model/schema/validation.h"

enum { METRICS_MAX = 32, METRICS_SHOWN = 2 };
static const char *const types[][2] = {{"Resource", "resource"},
                                       {"ContainerResource", "containerResource"},
                                       {"Pods", "pods"},
                                       {"Object", "object"},
                                       {"External", "external"}};
enum { TYPE_COUNT = sizeof types / sizeof types[0], FIRST_TOTAL = 3 };

static bool fill(yyjson_mut_doc *doc, yyjson_mut_val *val, const char *path, yyjson_mut_val *value)
{
    return tt_json_mut_get(val, path) != NULL || tt_json_set(doc, val, path, value);
}

static yyjson_mut_val *policy(yyjson_mut_doc *doc, const char *type, int value)
{
    return TT_JSON_BUILD(doc, "{type: %, value: %, periodSeconds: %}", TT_IN(type), TT_IN(value),
                         TT_IN(15));
}

static bool default_behavior(struct rule_default *ctx, yyjson_mut_val *val)
{
    yyjson_mut_doc *doc = ctx->doc;
    return fill(doc, val, "scaleUp.stabilizationWindowSeconds", yyjson_mut_sint(doc, 0)) &&
           fill(doc, val, "scaleUp.selectPolicy", yyjson_mut_str(doc, "Max")) &&
           fill(doc, val, "scaleUp.policies",
                TT_JSON_BUILD(doc, "[%, %]", TT_IN(policy(doc, "Pods", 4)),
                              TT_IN(policy(doc, "Percent", 100)))) &&
           fill(doc, val, "scaleDown.selectPolicy", yyjson_mut_str(doc, "Max")) &&
           fill(doc, val, "scaleDown.policies",
                TT_JSON_BUILD(doc, "[%]", TT_IN(policy(doc, "Percent", 100))));
}

static bool default_metrics(struct rule_default *ctx, yyjson_mut_val *val)
{
    return ctx->is_status || yyjson_mut_arr_size(yyjson_mut_obj_get(val, "metrics")) > 0 ||
           tt_json_set(
               ctx->doc, val, "metrics",
               TT_JSON_BUILD(
                   ctx->doc,
                   "[{type: %, resource: {name: %, target: {type: %, averageUtilization: %}}}]",
                   TT_IN("Resource"), TT_IN("cpu"), TT_IN("Utilization"), TT_IN(80)));
}

static bool default_cpu_target(struct rule_default *ctx, yyjson_mut_val *val)
{
    yyjson_mut_val *annotations = tt_json_mut_get(ctx->root, "metadata.annotations");
    return yyjson_mut_obj_get(annotations, "autoscaling.alpha.kubernetes.io/metrics") != NULL ||
           fill(ctx->doc, val, "targetCPUUtilizationPercentage", yyjson_mut_sint(ctx->doc, 80));
}

static void validate_spec(struct rule_check *ctx, yyjson_mut_val *val,
                          const struct tt_field_path *path)
{
    int64_t most = tt_json_mut_get_i64(val, "maxReplicas", INT64_MAX);
    if (tt_json_mut_get_i64(val, "minReplicas", 1) > most) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "maxReplicas",
                   "Invalid value: %lld: must be greater than or equal to `minReplicas`",
                   (long long)most);
    }
    if (yyjson_mut_arr_size(yyjson_mut_obj_get(val, "metrics")) > METRICS_MAX) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "metrics", "Too many: must have at most %d items",
                   METRICS_MAX);
    }
}

/* Returns the sign of the quantity `name`, or `fallback` if it is absent. */
static int sign_of(yyjson_mut_val *val, const char *name, int fallback)
{
    struct tt_quantity quantity;
    return tt_quantity_parse(tt_json_mut_get_str(val, name), &quantity)
               ? (quantity.nano > 0) - (quantity.nano < 0)
               : fallback;
}

static void validate_target(struct rule_check *ctx, yyjson_mut_val *source, size_t type,
                            const struct tt_field_path *path)
{
    const struct tt_field_path here = {.parent = path, .name = TT_STR("target")};
    yyjson_mut_val *target = yyjson_mut_obj_get(source, "target");
    int64_t percent = tt_json_mut_get_i64(target, "averageUtilization", 0);
    bool has_average = sign_of(target, "averageValue", 0) > 0;
    if (target == NULL) {
        return; /* the schema requires it */
    }
    if (type < 2 && has_average && percent > 0) {
        rule_cause(ctx, TT_ISSUE_FORBIDDEN, &here, "averageValue",
                   "Forbidden: may not set both a target raw value and a target utilization");
    } else if (type < 2 && !has_average && percent <= 0) {
        rule_cause(ctx, TT_ISSUE_REQUIRED, &here, "averageUtilization",
                   "Required value: must set either a positive target raw value or a positive "
                   "target utilization");
    } else if (type >= 2 && !has_average &&
               (type < FIRST_TOTAL || sign_of(target, "value", 0) <= 0)) {
        rule_cause(ctx, TT_ISSUE_REQUIRED, &here, "averageValue",
                   "Required value: must specify a positive target %saverageValue",
                   type < FIRST_TOTAL ? "" : "value or ");
    }
}

static void validate_metric(struct rule_check *ctx, yyjson_mut_val *val,
                            const struct tt_field_path *path)
{
    for (size_t i = 0; !ctx->is_status && i < TYPE_COUNT; i++) {
        const struct tt_field_path here = {.parent = path, .name = tt_str_c(types[i][1])};
        yyjson_mut_val *source = yyjson_mut_obj_get(val, types[i][1]);
        bool is_selected = tt_str_eq_c(tt_json_mut_get_str(val, "type"), types[i][0]);
        if (is_selected && source == NULL) {
            rule_cause(ctx, TT_ISSUE_REQUIRED, path, types[i][1],
                       "Required value: must populate information for the given metric source");
        } else if (!is_selected && source != NULL) {
            rule_cause(ctx, TT_ISSUE_FORBIDDEN, path, types[i][1],
                       "Forbidden: must populate the given metric source only");
        } else if (is_selected) {
            validate_target(ctx, source, i, &here);
        }
    }
}

static void validate_rules(struct rule_check *ctx, yyjson_mut_val *val,
                           const struct tt_field_path *path)
{
    if (sign_of(val, "tolerance", 0) < 0) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "tolerance",
                   "Invalid value: must be greater than or equal to 0");
    }
}

const struct tt_rule kinds_validate_autoscaler[] = {
    {"autoscaler", default_metrics, validate_spec, NULL},
    {"autoscalerV1", default_cpu_target, validate_spec, NULL},
    {"autoscalerMetric", NULL, validate_metric, NULL},
    {"autoscalerBehavior", default_behavior, NULL, NULL},
    {"autoscalerRules", NULL, validate_rules, NULL},
    {.name = NULL},
};

/* ---- table cells ---- */

void kinds_autoscaler_reference(struct cell *cell)
{
    tt_buf_printf(cell->buf, "%.*s/%.*s",
                  TT_STR_ARG(tt_json_get_str(cell->root, "spec.scaleTargetRef.kind")),
                  TT_STR_ARG(tt_json_get_str(cell->root, "spec.scaleTargetRef.name")));
}

static void write_amount(struct cell *cell, yyjson_val *value, const char *unit)
{
    if (value == NULL || yyjson_is_str(value)) {
        table_cell_text(cell, tt_json_str_of(value), "<unknown>");
    } else {
        tt_json_write(cell->buf, value);
        tt_buf_c(cell->buf, unit);
    }
}

static void write_target(struct cell *cell, yyjson_val *metric, yyjson_val *status)
{
    for (size_t i = 0; i < TYPE_COUNT; i++) {
        yyjson_val *source = yyjson_obj_get(metric, types[i][1]),
                   *target = yyjson_obj_get(source, "target");
        bool is_average = yyjson_obj_get(target, "averageValue") != NULL;
        const char *member = is_average        ? "averageValue"
                             : i < FIRST_TOTAL ? "averageUtilization"
                                               : "value";
        if (source == NULL) {
            continue;
        }
        if (i < 2) {
            tt_buf_printf(cell->buf, "%.*s: ", TT_STR_ARG(tt_json_get_str(source, "name")));
        }
        write_amount(
            cell,
            yyjson_obj_get(tt_json_get(yyjson_obj_get(status, types[i][1]), "current"), member),
            "%");
        tt_buf_char(cell->buf, '/');
        write_amount(cell, yyjson_obj_get(target, member), "%");
        tt_buf_c(cell->buf, is_average && i >= FIRST_TOTAL ? " (avg)" : "");
    }
}

void kinds_autoscaler_targets(struct cell *cell)
{
    yyjson_val *metrics = tt_json_get(cell->root, "spec.metrics");
    yyjson_val *percent = tt_json_get(cell->root, "spec.targetCPUUtilizationPercentage");
    size_t count = yyjson_arr_size(metrics);
    if (count == 0) { /* autoscaling/v1 */
        yyjson_val *first = yyjson_arr_get_first(tt_json_get(cell->root, "status.currentMetrics"));
        tt_buf_c(cell->buf, "cpu: ");
        write_amount(cell,
                     first != NULL
                         ? tt_json_get(first, "resource.current.averageUtilization")
                         : tt_json_get(cell->root, "status.currentCPUUtilizationPercentage"),
                     "%");
        tt_buf_printf(cell->buf, "/%lld%%",
                      percent == NULL ? 80LL
                                      : (long long)tt_json_get_i64(
                                            cell->root, "spec.targetCPUUtilizationPercentage", 0));
    }
    for (size_t i = 0; i < count && i < METRICS_SHOWN; i++) {
        tt_buf_c(cell->buf, i > 0 ? ", " : "");
        write_target(cell, yyjson_arr_get(metrics, i),
                     yyjson_arr_get(tt_json_get(cell->root, "status.currentMetrics"), i));
    }
    if (count > METRICS_SHOWN) {
        tt_buf_printf(cell->buf, " + %zu more...", count - METRICS_SHOWN);
    }
}
