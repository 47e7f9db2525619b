/* Lists the metrics and parses their targets. */
#include "model/kinds/kpi/metric.h"

#include "base/duration.h"
#include "model/cost/price.h"

const struct tt_kpi_metric_info tt_kpi_metrics[TT_KPI_METRIC_COUNT] = {
    [TT_KPI_DEPLOYMENT_FREQUENCY] = {"DeploymentFrequency", TT_KPI_PER_DAY, true},
    [TT_KPI_LEAD_TIME] = {"LeadTime", TT_KPI_SECONDS, false},
    [TT_KPI_CHANGE_FAILURE_RATE] = {"ChangeFailureRate", TT_KPI_PERCENT, false},
    [TT_KPI_TIME_TO_RESTORE] = {"TimeToRestore", TT_KPI_SECONDS, false},
    [TT_KPI_WORKFLOW_SUCCESS_RATE] = {"WorkflowSuccessRate", TT_KPI_PERCENT, true},
    [TT_KPI_WORKFLOW_DURATION] = {"WorkflowDuration", TT_KPI_SECONDS, false},
    [TT_KPI_AVAILABILITY] = {"Availability", TT_KPI_PERCENT, true},
    [TT_KPI_SAVINGS] = {"Savings", TT_KPI_PERCENT, true},
};

bool tt_kpi_metric_parse(struct tt_str name, enum tt_kpi_metric *ret_metric)
{
    for (size_t i = 0; i < TT_KPI_METRIC_COUNT; i++) {
        if (tt_str_eq_c(name, tt_kpi_metrics[i].name)) {
            *ret_metric = (enum tt_kpi_metric)i;
            return true;
        }
    }
    return false;
}

/* Parses a decimal number that ends with `suffix`, and divides it by `divisor`. */
static bool parse_number(struct tt_str text, const char *suffix, int divisor, double *ret_value)
{
    int64_t scaled;
    if (!tt_str_ends(text, tt_str_c(suffix)) ||
        !tt_money_parse(tt_str_head(text, text.len - strlen(suffix)), &scaled) || scaled < 0) {
        return false;
    }
    *ret_value = (double)scaled / ((double)TT_MONEY_ONE * divisor);
    return true;
}

bool tt_kpi_target_parse(enum tt_kpi_unit unit, struct tt_str text, double *ret_value)
{
    int64_t ns;
    if (unit == TT_KPI_PERCENT) {
        return parse_number(text, "%", 1, ret_value) && *ret_value <= 100;
    }
    if (unit == TT_KPI_PER_DAY) {
        return (parse_number(text, "/day", 1, ret_value) ||
                parse_number(text, "/week", 7, ret_value) ||
                parse_number(text, "/month", 30, ret_value)) &&
               *ret_value > 0;
    }
    if (!tt_duration_parse(text, &ns) || ns <= 0) {
        return false;
    }
    *ret_value = (double)ns / 1e9;
    return true;
}

bool tt_kpi_spec_read(yyjson_val *kpi, enum tt_kpi_metric *ret_metric, double *ret_target)
{
    return tt_kpi_metric_parse(tt_json_get_str(kpi, "spec.metric"), ret_metric) &&
           tt_kpi_target_parse(tt_kpi_metrics[*ret_metric].unit,
                               tt_json_get_str(kpi, "spec.target"), ret_target);
}
