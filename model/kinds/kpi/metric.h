/* The metrics that a KPI can name, their units, and the syntax of targets.
 *
 * Ownership: the table is static.
 * Thread: any.
 * Errors: false for an unknown name or a malformed target. */
#ifndef MODEL_KINDS_KPI_METRIC_H
#define MODEL_KINDS_KPI_METRIC_H

#include "lib/json/json.h"

#define TT_KPI_GROUP "delivery.tutti.dev"

enum tt_kpi_metric {
    TT_KPI_DEPLOYMENT_FREQUENCY,
    TT_KPI_LEAD_TIME,
    TT_KPI_CHANGE_FAILURE_RATE,
    TT_KPI_TIME_TO_RESTORE,
    TT_KPI_WORKFLOW_SUCCESS_RATE,
    TT_KPI_WORKFLOW_DURATION,
    TT_KPI_AVAILABILITY,
    TT_KPI_SAVINGS,
    TT_KPI_METRIC_COUNT,
};
enum tt_kpi_unit { TT_KPI_PER_DAY, TT_KPI_SECONDS, TT_KPI_PERCENT };

struct tt_kpi_metric_info {
    const char *name;
    enum tt_kpi_unit unit;
    bool is_minimum; /* the target is a lower bound */
};
extern const struct tt_kpi_metric_info tt_kpi_metrics[TT_KPI_METRIC_COUNT];

bool tt_kpi_metric_parse(struct tt_str name, enum tt_kpi_metric *ret_metric);
/* Parses a target into a value in `unit`: a positive "N/day", "N/week" or "N/month" (30 days) for
 * TT_KPI_PER_DAY, a positive duration such as "30m" for TT_KPI_SECONDS, and "0%" to "100%" (stored
 * as 0 to 100) for TT_KPI_PERCENT. Returns false for any other text. */
bool tt_kpi_target_parse(enum tt_kpi_unit unit, struct tt_str text, double *ret_value);
/* Reads the metric and the target of a KPI object. */
bool tt_kpi_spec_read(yyjson_val *kpi, enum tt_kpi_metric *ret_metric, double *ret_target);

#endif
