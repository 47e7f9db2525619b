/* The hooks and the validation of KPIs; see model/kinds/area.h. */
#include "model/kinds/area.h"
#include "model/kinds/kpi/metric.h"

enum { TARGET_SIZE_MAX = 32 };

static void validate_kpi(struct rule_check *ctx, yyjson_mut_val *spec,
                         const struct tt_field_path *path)
{
    static const char *const forms[] = {
        [TT_KPI_PER_DAY] = "a positive rate such as 1/day, 3/week or 2/month",
        [TT_KPI_SECONDS] = "a positive duration such as 90s, 30m or 24h",
        [TT_KPI_PERCENT] = "a percentage from 0% to 100%, such as 99.9%"};
    yyjson_mut_val *target = yyjson_mut_obj_get(spec, "target");
    struct tt_str text = tt_json_mut_str_of(target);
    enum tt_kpi_metric metric;
    double value;
    if (text.len == 0 || !tt_kpi_metric_parse(tt_json_mut_get_str(spec, "metric"), &metric)) {
        return; /* the schema reports these */
    }
    const struct tt_kpi_metric_info *info = &tt_kpi_metrics[metric];
    if (text.len > TARGET_SIZE_MAX || !tt_kpi_target_parse(info->unit, text, &value)) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "target", "Invalid value: %s: %s requires %s",
                   rule_format_value(ctx, target), info->name, forms[info->unit]);
    }
}

static const struct tt_rule rules[] = {
    {"kpi", NULL, validate_kpi, NULL},
    {.name = NULL},
};
static const struct tt_rule *const validators[] = {rules, NULL};

static const struct tt_kind_hooks kinds[] = {
    {TT_KIND(TT_KPI_GROUP, "KPI", "kpis"), .readiness.has_no_condition = true},
};

const struct tt_area kinds_area_kpi = {
    .kinds = kinds,
    .kind_count = sizeof kinds / sizeof kinds[0],
    .validators = validators,
};
