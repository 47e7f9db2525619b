/* Loads the days of a namespace, slides each KPI's window over them, and writes the results.
 *
 * A window sums the measurements of its days before it divides or takes the median, so a quiet day
 * does not weigh as much as a busy one. A day whose window has no measurement has no data: it
 * neither counts toward a streak nor ends it. */
#include "model/kpi/report.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/intmath.h"
#include "base/json.h"
#include "base/map.h"
#include "model/cost/report.h"
#include "model/kpi/rollout.h"

enum { WINDOW_DAYS = 7, ARENA_MAX = 64 << 20, TEXT_SIZE = 48 };

const char *const tt_kpi_status_names[TT_KPI_STATUS_COUNT] = {"NoData", "Met", "Missed"};

/* One day of one metric: a ratio, or a stored histogram. */
struct measure {
    double part, whole;
    yyjson_val *durations;
};

struct declared {
    char name[256], target[TEXT_SIZE];
    enum tt_kpi_metric metric;
    size_t window_days;
    double bound;
};

struct evaluator {
    const struct tt_kpi_query *query;
    char prefix[TT_KPI_PREFIX_SIZE];
    struct tt_arena *arena, *scratch;
    uint64_t today;
    size_t day_count; /* that are loaded */
    bool has_data;
    size_t open_failures;
    uint64_t failing_ms; /* the start of the oldest open failure */
    struct declared kpis[TT_KPI_COUNT_MAX];
    size_t kpi_count;
    struct measure measures[TT_KPI_METRIC_COUNT][TT_KPI_DAYS_MAX]; /* by age */
    struct tt_kpi_result result;
};

/* ---- Loading ---- */

static yyjson_val *peek(const struct evaluator *self, const struct tt_item *item)
{
    tt_arena_reset(self->scratch);
    return tt_kpi_parse(self->scratch, item);
}

/* Returns the set of the comma-separated names, which the caller frees. */
static struct tt_map *index_names(struct tt_str names)
{
    struct tt_map *set = tt_map_new(names.len + 1, NULL);
    for (struct tt_str one; names.len > 0 && tt_str_cut(&names, ',', &one);) {
        TT_IGNORE(tt_map_set(set, one, set, NULL)); /* has room for all */
    }
    return set;
}

/* Loads the selected KPI objects. Returns the number of those beyond the limit. */
static size_t load_kpis(struct evaluator *self)
{
    char id[TT_KPI_PREFIX_SIZE];
    size_t omitted = 0;
    struct tt_map *names = NULL; /* most namespaces have no KPI */
    snprintf(id, sizeof id, "%.*s/", TT_STR_ARG(self->query->ns));
    TT_AUTO(tt_scan) scan = tt_kpi_scan_new(self->query->version, TT_KPI_OBJECTS, id);
    for (const struct tt_item *item; (item = tt_scan_next(scan)) != NULL;) {
        struct tt_str name = tt_str_skip(item->key, strlen(TT_KPI_OBJECTS) + strlen(id));
        names = names != NULL ? names : index_names(self->query->names);
        if (self->query->names.len > 0 && tt_map_get(names, name) == NULL) {
            continue;
        }
        yyjson_val *object = self->kpi_count < TT_KPI_COUNT_MAX ? peek(self, item) : NULL;
        struct declared kpi = {.window_days =
                                   (size_t)tt_json_get_i64(object, "spec.windowDays", WINDOW_DAYS)};
        struct tt_str target = tt_json_get_str(object, "spec.target");
        if (!tt_kpi_spec_read(object, &kpi.metric, &kpi.bound)) {
            omitted++;
            continue;
        }
        snprintf(kpi.target, sizeof kpi.target, "%.*s", TT_STR_ARG(target));
        snprintf(kpi.name, sizeof kpi.name, "%.*s", TT_STR_ARG(name));
        self->kpis[self->kpi_count++] = kpi;
    }
    tt_map_free(names);
    return omitted;
}

static struct measure ratio(int64_t part, int64_t whole)
{
    return (struct measure){.part = (double)part, .whole = (double)whole};
}

static struct measure durations(yyjson_val *row, enum tt_kpi_duration which)
{
    return (struct measure){.durations = tt_json_get(row, tt_kpi_duration_names[which])};
}

/* Loads one day, and rewinds the numbers of workloads in `head` from its end to its start. */
static void load_day(struct evaluator *self, size_t age, int64_t head[TT_KPI_HEAD_COUNT])
{
    int64_t day = (int64_t)(self->today - age), counters[TT_KPI_COUNTER_COUNT];
    char id[TEXT_SIZE];
    snprintf(id, sizeof id, "day:%07" PRId64, day);
    yyjson_val *row = tt_kpi_parse(self->arena, tt_kpi_row(self->query->version, self->prefix, id));
    tt_kpi_fields_read(row, tt_kpi_counter_names, counters, TT_KPI_COUNTER_COUNT);

    uint64_t start_ms = (uint64_t)day * TT_DAY_MS;
    uint64_t end_ms = tt_u64_min(start_ms + TT_DAY_MS, self->query->now_ms);
    uint64_t booked_ms = tt_u64_max(start_ms, (uint64_t)counters[TT_KPI_BOOKED_UNTIL]);
    int64_t rest_ms = (int64_t)(end_ms - tt_u64_min(end_ms, booked_ms));
    bool is_recorded = head[TT_KPI_HEAD_FIRST_DAY] != 0 && day >= head[TT_KPI_HEAD_FIRST_DAY];
    const struct measure measures[] = {
        [TT_KPI_DEPLOYMENT_FREQUENCY] = ratio(counters[TT_KPI_DEPLOYED], is_recorded),
        [TT_KPI_LEAD_TIME] = durations(row, TT_KPI_LEAD_TIMES),
        [TT_KPI_CHANGE_FAILURE_RATE] = ratio(counters[TT_KPI_FAILED], counters[TT_KPI_CHANGES]),
        [TT_KPI_TIME_TO_RESTORE] = durations(row, TT_KPI_RESTORE_TIMES),
        [TT_KPI_WORKFLOW_SUCCESS_RATE] =
            ratio(counters[TT_KPI_SUCCEEDED], counters[TT_KPI_EXECUTIONS]),
        [TT_KPI_WORKFLOW_DURATION] = durations(row, TT_KPI_EXECUTION_TIMES),
        [TT_KPI_AVAILABILITY] =
            ratio(counters[TT_KPI_AVAILABLE_MS] + rest_ms * head[TT_KPI_HEAD_AVAILABLE],
                  counters[TT_KPI_MEASURED_MS] + rest_ms * head[TT_KPI_HEAD_MEASURED]),
    };
    for (size_t i = 0; i < sizeof measures / sizeof measures[0]; i++) {
        self->measures[i][age] = measures[i];
        self->has_data |= measures[i].whole > 0;
    }
    if (counters[TT_KPI_BOOKED_UNTIL] != 0) {
        head[TT_KPI_HEAD_MEASURED] = counters[TT_KPI_WERE_MEASURED];
        head[TT_KPI_HEAD_AVAILABLE] = counters[TT_KPI_WERE_AVAILABLE];
    }
}

static void add_savings(struct evaluator *self, const struct tt_ledger_span *span)
{
    uint64_t hour = tt_u64_max(span->hour, (self->today + 1 - self->day_count) * 24);
    uint64_t end = tt_u64_min(span->hour + span->hour_count, (self->today + 1) * 24);
    for (uint64_t count; hour < end; hour += count) {
        struct measure *day = &self->measures[TT_KPI_SAVINGS][self->today - hour / 24];
        count = tt_u64_min(end - hour, 24 - hour % 24);
        day->part += ((double)span->each.baseline_cost - (double)span->each.cost) * (double)count;
        day->whole += (double)span->each.baseline_cost * (double)count;
        self->has_data |= day->whole > 0;
    }
}

static void load_savings(struct evaluator *self)
{
    const struct tt_kpi_query *query = self->query;
    const struct tt_report_query range = {
        .ns = query->ns, .from_ms = (self->today + 1 - self->day_count) * TT_DAY_MS};
    TT_AUTO_BUF struct tt_buf from;
    TT_AUTO_BUF struct tt_buf to;
    TT_AUTO(tt_scan) scan = NULL;
    struct tt_str uid = tt_json_get_str(
        tt_kpi_parse(self->arena, tt_kpi_namespace(query->version, query->ns)), "metadata.uid");
    tt_report_range(&range, &from, &to);
    int r = tt_scan_new(query->version, tt_buf_view(&from), tt_buf_view(&to), 0, &scan, NULL);
    for (const struct tt_item *item; r == TT_OK && (item = tt_scan_next(scan)) != NULL;) {
        struct tt_ledger_account account;
        tt_ledger_read(peek(self, item), &account);
        if (account.ns_uid.len > 0 && !tt_str_eq(account.ns_uid, uid)) {
            continue;
        }
        tt_ledger_accrue(&account, query->now_ms);
        for (size_t i = 0; i < account.span_count; i++) {
            add_savings(self, &account.spans[i]);
        }
    }
}

static void load_open_failures(struct evaluator *self)
{
    const char *name = tt_kpi_tracker_names[TT_KPI_FAILING_MS];
    TT_AUTO(tt_scan) scan = tt_kpi_scan_new(self->query->version, self->prefix, "object:");
    self->failing_ms = self->query->now_ms;
    for (const struct tt_item *item; (item = tt_scan_next(scan)) != NULL;) {
        if (tt_str_find_str(item->value.bytes, tt_str_c(name)) >= 0) {
            uint64_t since_ms = (uint64_t)tt_json_get_i64(peek(self, item), name, 0);
            self->failing_ms = tt_u64_min(self->failing_ms, since_ms);
            self->open_failures++;
        }
    }
}

static void load(struct evaluator *self)
{
    const struct tt_kpi_query *query = self->query;
    int64_t head[TT_KPI_HEAD_COUNT];
    bool needs_savings = !query->is_declared_only;
    size_t day_count = self->kpi_count > 0 ? TT_KPI_DAYS_MAX : query->day_count + WINDOW_DAYS;
    self->today = query->now_ms / TT_DAY_MS;
    self->day_count = tt_size_min(tt_size_min(day_count, TT_KPI_DAYS_MAX), self->today + 1);
    tt_kpi_fields_read(peek(self, tt_kpi_row(query->version, self->prefix, "head")),
                       tt_kpi_head_names, head, TT_KPI_HEAD_COUNT);
    for (size_t age = 0; age < self->day_count; age++) {
        load_day(self, age, head);
    }
    for (size_t i = 0; i < self->kpi_count; i++) {
        needs_savings |= self->kpis[i].metric == TT_KPI_SAVINGS;
    }
    if (needs_savings && query->may_read_costs) {
        load_savings(self);
    }
    load_open_failures(self);
}

/* ---- Calculating ---- */

/* Stores the value of the window that ends with each of the last `day_count` days. */
static void slide(const struct evaluator *self, enum tt_kpi_metric metric, size_t window_days,
                  size_t day_count, struct tt_kpi_value *ret_values)
{
    const struct measure *days = self->measures[metric];
    enum tt_kpi_unit unit = tt_kpi_metrics[metric].unit;
    struct tt_kpi_histogram histogram = {0};
    for (size_t age = day_count; age-- > 0;) {
        struct tt_kpi_value *value = &ret_values[age];
        size_t end = tt_size_min(age + window_days, day_count);
        double part = 0, whole = 0;
        if (unit == TT_KPI_SECONDS) {
            tt_kpi_histogram_merge(&histogram, days[age].durations, 1);
            tt_kpi_histogram_merge(&histogram, end < day_count ? days[end].durations : NULL, -1);
            value->samples = tt_kpi_histogram_median(&histogram, &part);
            whole = value->samples > 0 ? 1000 : 0;
        }
        for (size_t i = age; unit != TT_KPI_SECONDS && i < end; i++) {
            part += days[i].part;
            whole += days[i].whole;
        }
        value->has_data = whole > 0;
        value->value = value->has_data ? (unit == TT_KPI_PERCENT ? 100 : 1) * part / whole : 0;
        if (unit != TT_KPI_SECONDS && metric < TT_KPI_AVAILABILITY) {
            value->samples = (uint64_t)(unit == TT_KPI_PER_DAY ? part : whole);
        }
    }
}

static enum tt_kpi_status status_of(const struct evaluator *self, const struct declared *kpi,
                                    size_t age)
{
    const struct tt_kpi_value *window = &self->result.windows[age];
    uint64_t end_ms = tt_u64_min((self->today - age + 1) * TT_DAY_MS, self->query->now_ms);
    if (kpi->metric == TT_KPI_TIME_TO_RESTORE && end_ms > self->failing_ms &&
        (double)(end_ms - self->failing_ms) > kpi->bound * 1000) {
        return TT_KPI_MISSED; /* whenever it is restored, it will be too late */
    }
    if (!window->has_data) {
        return TT_KPI_NO_DATA;
    }
    bool is_met = tt_kpi_metrics[kpi->metric].is_minimum ? window->value >= kpi->bound
                                                         : window->value <= kpi->bound;
    return is_met ? TT_KPI_MET : TT_KPI_MISSED;
}

static void evaluate_target(struct evaluator *self, const struct declared *kpi)
{
    struct tt_kpi_result *result = &self->result;
    /* Today's deployments may be yet to come, so until then the previous window stands. */
    if (kpi->metric == TT_KPI_DEPLOYMENT_FREQUENCY && self->day_count > 1 &&
        status_of(self, kpi, 0) == TT_KPI_MISSED && status_of(self, kpi, 1) == TT_KPI_MET) {
        result->windows[0] = result->windows[1];
    }
    bool is_unbroken = true;
    for (size_t age = 0; age < self->day_count; age++) {
        result->statuses[age] = status_of(self, kpi, age);
        is_unbroken &= result->statuses[age] != TT_KPI_MISSED;
        result->days_on_target += is_unbroken && age > 0 && result->statuses[age] == TT_KPI_MET;
    }
}

/* Reports one KPI, or the metric alone if `kpi` is NULL. */
static void report(struct evaluator *self, enum tt_kpi_metric metric, const struct declared *kpi)
{
    const struct tt_kpi_query *query = self->query;
    struct tt_kpi_result *result = &self->result;
    memset(result, 0, sizeof *result);
    result->ns = query->ns;
    result->name = tt_str_c(kpi != NULL ? kpi->name : "");
    result->target = tt_str_c(kpi != NULL ? kpi->target : "");
    result->metric = metric;
    result->window_days = kpi != NULL ? kpi->window_days : WINDOW_DAYS;
    result->is_forbidden = metric == TT_KPI_SAVINGS && !query->may_read_costs;
    result->open_failures = metric == TT_KPI_TIME_TO_RESTORE ? self->open_failures : 0;
    result->day_count = query->day_count;
    slide(self, metric, 1, tt_size_min(query->day_count, self->day_count), result->daily);
    slide(self, metric, result->window_days, self->day_count, result->windows);
    if (kpi != NULL) {
        evaluate_target(self, kpi);
    }
    query->each(query->ctx, result);
}

static void report_all(struct evaluator *self)
{
    for (enum tt_kpi_metric metric = 0; metric < TT_KPI_METRIC_COUNT; metric++) {
        bool is_declared = false;
        for (size_t i = 0; i < self->kpi_count; i++) {
            if (self->kpis[i].metric == metric) {
                report(self, metric, &self->kpis[i]);
                is_declared = true;
            }
        }
        if (!is_declared && !self->query->is_declared_only) {
            report(self, metric, NULL);
        }
    }
}

size_t tt_kpi_evaluate(const struct tt_kpi_query *query)
{
    char prefix[TT_KPI_PREFIX_SIZE];
    if (!tt_kpi_prefix(query->version, query->ns, prefix)) {
        return 0;
    }
    TT_AUTO(tt_arena) arena = tt_arena_new(16 << 10, ARENA_MAX);
    TT_AUTO(tt_arena) scratch = tt_arena_new(16 << 10, ARENA_MAX);
    struct evaluator *self = TT_NEW(struct evaluator);
    self->query = query;
    self->arena = arena;
    self->scratch = scratch;
    memcpy(self->prefix, prefix, sizeof prefix);
    size_t omitted = load_kpis(self);
    if (self->kpi_count > 0 || !query->is_declared_only) {
        load(self);
    }
    if (self->kpi_count > 0 || self->has_data || !query->omits_unused) {
        report_all(self);
    }
    tt_free(self);
    return omitted;
}

/* ---- Writing ---- */

static void format_value(enum tt_kpi_unit unit, double value, char ret_text[TEXT_SIZE])
{
    static const struct {
        double below, divisor;
        const char *suffix;
    } scales[] = {{1, 0.001, "ms"}, {120, 1, "s"}, {7200, 60, "m"}, {172800, 3600, "h"}};
    if (unit == TT_KPI_PERCENT) {
        snprintf(ret_text, TEXT_SIZE, "%.*g%%", value > 99 ? 6 : 3, value);
    } else if (unit == TT_KPI_PER_DAY) {
        snprintf(ret_text, TEXT_SIZE,
                 value < 1     ? "%.2g/week"
                 : value < 100 ? "%.3g/day"
                               : "%.0f/day",
                 value < 1 ? value * 7 : value);
    } else {
        snprintf(ret_text, TEXT_SIZE, "%.3gd", value / 86400);
        for (size_t i = sizeof scales / sizeof scales[0]; i-- > 0 && value < scales[i].below;) {
            snprintf(ret_text, TEXT_SIZE, "%.3g%s", value / scales[i].divisor, scales[i].suffix);
        }
    }
}

static void write_value(struct tt_json_writer *w, const char *key, const struct tt_kpi_value *value)
{
    char text[TEXT_SIZE];
    snprintf(text, sizeof text, "%.9g", value->value);
    tt_json_raw(w, key, tt_str_c(value->has_data ? text : "null"));
}

static void write_verdict(struct tt_json_writer *w, const struct tt_kpi_result *result)
{
    tt_json_str(w, "target", result->target);
    tt_json_c(w, "comparison", tt_kpi_metrics[result->metric].is_minimum ? ">=" : "<=");
    tt_json_c(w, "status", tt_kpi_status_names[result->statuses[0]]);
    tt_json_u64(w, "daysOnTarget", result->days_on_target);
    tt_json_array(w, "statuses");
    for (size_t age = result->day_count; age-- > 0;) {
        tt_json_c(w, NULL, tt_kpi_status_names[result->statuses[age]]);
    }
    tt_json_array_end(w);
}

void tt_kpi_result_write(struct tt_json_writer *w, const struct tt_kpi_result *result)
{
    static const char *const units[] = {"PerDay", "Seconds", "Percent"};
    const struct tt_kpi_metric_info *info = &tt_kpi_metrics[result->metric];
    char text[TEXT_SIZE] = "no data";
    if (result->windows[0].has_data) {
        format_value(info->unit, result->windows[0].value, text);
    }
    tt_json_object(w, NULL);
    tt_json_str(w, "namespace", result->ns);
    if (result->name.len > 0) {
        tt_json_str(w, "name", result->name);
    }
    tt_json_c(w, "metric", info->name);
    tt_json_c(w, "unit", units[info->unit]);
    tt_json_u64(w, "windowDays", result->window_days);
    write_value(w, "value", &result->windows[0]);
    tt_json_c(w, "text", result->is_forbidden ? "forbidden" : text);
    if (result->metric < TT_KPI_AVAILABILITY) {
        tt_json_u64(w, "samples", result->windows[0].samples);
    }
    if (result->open_failures > 0) {
        tt_json_u64(w, "openFailures", result->open_failures);
    }
    if (result->is_forbidden) {
        tt_json_bool(w, "forbidden", true);
    }
    tt_json_array(w, "trend");
    for (size_t age = result->day_count; age-- > 0;) {
        write_value(w, NULL, &result->daily[age]);
    }
    tt_json_array_end(w);
    if (result->name.len > 0) {
        write_verdict(w, result);
    }
    tt_json_object_end(w);
}
