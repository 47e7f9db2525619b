/* Calculates the KPIs of a namespace from its records and from the savings ledger.
 *
 * Ownership: results borrow from the evaluator until the callback returns.
 * Thread: any; it reads one store version.
 * Errors: none; a record that cannot be read counts as no data. */
#ifndef MODEL_KPI_REPORT_H
#define MODEL_KPI_REPORT_H

#include "model/kinds/kpi/metric.h"
#include "model/kpi/record.h"

#define TT_KPI_OBJECTS "o/" TT_KPI_GROUP "/kpis/" /* the prefix of their store keys */
enum {
    TT_KPI_TREND_DAYS = 30, /* the default */
    TT_KPI_COUNT_MAX = 100, /* KPI objects per namespace that are evaluated */
};
enum tt_kpi_status { TT_KPI_NO_DATA, TT_KPI_MET, TT_KPI_MISSED, TT_KPI_STATUS_COUNT };
extern const char *const tt_kpi_status_names[TT_KPI_STATUS_COUNT];

struct tt_kpi_value {
    bool has_data;
    double value;     /* in the metric's unit */
    uint64_t samples; /* deployments, changes, failures or executions; 0 for shares of time */
};

/* One KPI, or one metric without a KPI. The arrays are indexed by age: 0 is today. */
struct tt_kpi_result {
    struct tt_str ns, name, target; /* name and target are empty without a KPI */
    enum tt_kpi_metric metric;
    size_t window_days;
    bool is_forbidden; /* savings that the query may not read */
    size_t open_failures;
    size_t days_on_target; /* completed days */
    size_t day_count;      /* of the trend */
    struct tt_kpi_value daily[TT_KPI_DAYS_MAX], windows[TT_KPI_DAYS_MAX];
    enum tt_kpi_status statuses[TT_KPI_DAYS_MAX];
};

struct tt_kpi_query {
    struct tt_version *version;
    struct tt_str ns;
    struct tt_str names; /* of KPIs, separated by commas; "": all */
    uint64_t now_ms;
    size_t day_count;      /* of the trend: 1 to TT_KPI_DAYS_MAX */
    bool is_declared_only; /* omits the metrics without a KPI */
    bool omits_unused;     /* omits the namespace if it has neither KPIs nor data */
    bool may_read_costs;
    void (*each)(void *ctx, const struct tt_kpi_result *result);
    void *ctx;
};
/* Evaluates the KPIs that query->names selects and, unless is_declared_only is set, each metric
 * that none of them covers. Calls query->each with each result, ordered by metric and then by name.
 * Does nothing if the Namespace does not exist. Returns the number of KPIs that were omitted
 * because their spec is invalid or they exceed TT_KPI_COUNT_MAX. */
size_t tt_kpi_evaluate(const struct tt_kpi_query *query);
/* Writes a result as an item of the report that docs/reference/api.md describes. */
void tt_kpi_result_write(struct tt_json_writer *w, const struct tt_kpi_result *result);

#endif
