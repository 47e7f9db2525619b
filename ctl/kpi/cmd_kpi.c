/* tuttictl kpi: prints the KPI report that the server computes, and checks it for a pipeline. */
#include <inttypes.h>
#include <stdio.h>

#include "ctl/common/output.h"
#include "ctl/common/session.h"
#include "ctl/common/table.h"
#include "lib/http/uri.h"
#include "lib/json/json.h"

enum { TEXT_SIZE_MAX = 64 << 20, EXIT_OFF_TARGET = 2, LEVEL_COUNT = 8, CELL_SIZE = 96 };

struct kpi {
    const char *output;
    uint64_t days, min_days;
    bool all_namespaces, is_check, allows_no_data;
};

static int prepare(const struct ctl_args *args, struct tt_err *err)
{
    const struct kpi *kpi = args->state;
    enum ctl_format format;
    if (!kpi->is_check && (kpi->min_days > 0 || kpi->allows_no_data)) {
        return TT_FAIL(err, TT_EBADREQUEST, "--min-days and --allow-no-data require --check");
    }
    return ctl_format_parse_data(kpi->output, &format, err);
}

static int fetch(const struct ctl_args *args, struct ctl_response *ret_response, struct tt_err *err)
{
    const struct kpi *kpi = args->state;
    TT_AUTO_BUF struct tt_buf path;
    tt_buf_init(&path, TEXT_SIZE_MAX);
    tt_buf_printf(&path, "/tutti/v1/kpi?days=%" PRIu64 "&namespace=", kpi->days);
    if (!kpi->all_namespaces) {
        tt_uri_encode(&path, ctl_session_namespace(args->session));
    }
    for (size_t i = 0; i < args->word_count; i++) {
        tt_buf_c(&path, i == 0 ? "&names=" : ",");
        tt_uri_encode(&path, tt_str_c(args->words[i]));
    }
    const struct ctl_request request = {.method = "GET", .path = tt_buf_view(&path)};
    return ctl_send_json(args->session, &request, ret_response, err);
}

/* Returns TT_ENOTFOUND if the report lacks a KPI that the user has named. */
static int find_named(const struct ctl_args *args, yyjson_val *items, struct tt_err *err)
{
    for (size_t i = 0; i < args->word_count; i++) {
        bool is_found = false;
        yyjson_arr_iter all = yyjson_arr_iter_with(items);
        for (yyjson_val *item; !is_found && (item = yyjson_arr_iter_next(&all)) != NULL;) {
            is_found = tt_str_eq_c(tt_json_get_str(item, "name"), args->words[i]);
        }
        if (!is_found) {
            return TT_FAIL(err, TT_ENOTFOUND, "KPI \"%s\" not found; see \"tuttictl get kpis\"",
                           args->words[i]);
        }
    }
    return TT_OK;
}

/* Adds one bar for each day, scaled from zero to the highest value, or a dot without data. */
static void trend_cell(struct ctl_table *table, yyjson_val *trend)
{
    static const char *const bars[LEVEL_COUNT] = {"▁", "▂", "▃", "▄", "▅", "▆", "▇", "█"};
    TT_AUTO_BUF struct tt_buf text;
    double top = 0;
    size_t index, count;
    yyjson_val *day;
    tt_buf_init(&text, TEXT_SIZE_MAX);
    yyjson_arr_foreach(trend, index, count, day)
    {
        top = ctl_number(day) > top ? ctl_number(day) : top;
    }
    yyjson_arr_foreach(trend, index, count, day)
    {
        double share = ctl_number(day) > 0 ? ctl_number(day) / top : 0;
        size_t level = share > 0 ? 1 + (size_t)(share * (LEVEL_COUNT - 2)) : 0;
        tt_buf_c(&text, yyjson_is_null(day) ? "·" : bars[level]);
    }
    ctl_table_cell(table, tt_buf_view(&text));
}

static void optional_cell(struct ctl_table *table, yyjson_val *item, const char *name)
{
    yyjson_val *value = tt_json_get(item, name);
    int64_t number;
    if (tt_json_to_i64(value, &number)) {
        ctl_table_u64(table, (uint64_t)number);
    } else {
        ctl_table_cell(table, value != NULL ? tt_json_str_of(value) : TT_STR("-"));
    }
}

static void add_row(struct ctl_table *table, yyjson_val *item)
{
    char text[CELL_SIZE];
    struct tt_str value = tt_json_get_str(item, "text"), target = tt_json_get_str(item, "target");
    int64_t open_count = tt_json_get_i64(item, "openFailures", 0);
    optional_cell(table, item, "name");
    optional_cell(table, item, "metric");
    snprintf(text, sizeof text, "%.*s (%" PRId64 " open)", TT_STR_ARG(value), open_count);
    ctl_table_cell(table, open_count > 0 ? tt_str_c(text) : value);
    optional_cell(table, item, "samples");
    snprintf(text, sizeof text, "%" PRId64 "d", tt_json_get_i64(item, "windowDays", 0));
    ctl_table_c(table, text);
    if (target.len > 0) {
        snprintf(text, sizeof text, "%.*s %.*s", TT_STR_ARG(tt_json_get_str(item, "comparison")),
                 TT_STR_ARG(target));
    }
    ctl_table_c(table, target.len > 0 ? text : "-");
    optional_cell(table, item, "status");
    optional_cell(table, item, "daysOnTarget");
    trend_cell(table, tt_json_get(item, "trend"));
}

static void show(const struct kpi *kpi, yyjson_val *items)
{
    static const char *const headers[] = {"NAMESPACE",      "NAME",   "METRIC", "VALUE",
                                          "SAMPLES",        "WINDOW", "TARGET", "STATUS",
                                          "DAYS ON TARGET", "TREND"};
    size_t first = kpi->all_namespaces ? 0 : 1, count = sizeof headers / sizeof headers[0];
    TT_AUTO(ctl_table) table = ctl_table_new(count - first);
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, TEXT_SIZE_MAX);
    for (size_t i = first; i < count; i++) {
        ctl_table_c(table, headers[i]);
    }
    yyjson_arr_iter all = yyjson_arr_iter_with(items);
    for (yyjson_val *item; (item = yyjson_arr_iter_next(&all)) != NULL;) {
        if (kpi->all_namespaces) {
            optional_cell(table, item, "namespace");
        }
        add_row(table, item);
    }
    if (yyjson_arr_size(items) > 0) {
        ctl_table_write(table, &text);
    } else {
        tt_buf_c(&text, "Nothing is recorded in the namespaces that you may read.\n");
    }
    ctl_print_buf(&text);
}

/* Reports whether a KPI passes the check, and prints the reason if it does not. */
static bool passes(const struct kpi *kpi, yyjson_val *item)
{
    struct tt_str status = tt_json_get_str(item, "status");
    uint64_t days = (uint64_t)tt_json_get_i64(item, "daysOnTarget", 0);
    char reason[2 * CELL_SIZE];
    if (tt_json_get(item, "forbidden") != NULL) {
        snprintf(reason, sizeof reason, "requires permission to get costreports.cost.tutti.dev");
    } else if (tt_str_eq_c(status, "NoData")) {
        if (kpi->allows_no_data) {
            return true;
        }
        snprintf(reason, sizeof reason, "has no data; to accept that, add --allow-no-data");
    } else if (!tt_str_eq_c(status, "Met")) {
        snprintf(reason, sizeof reason, "misses its target of %.*s",
                 TT_STR_ARG(tt_json_get_str(item, "target")));
    } else if (days < kpi->min_days) {
        snprintf(reason, sizeof reason, "has been on target for %" PRIu64 " of %" PRIu64 " days",
                 days, kpi->min_days);
    } else {
        return true;
    }
    fprintf(stderr, "KPI %.*s/%.*s %s\n", TT_STR_ARG(tt_json_get_str(item, "namespace")),
            TT_STR_ARG(tt_json_get_str(item, "name")), reason);
    return false;
}

/* Returns the exit code of --check. */
static int check(const struct kpi *kpi, yyjson_val *items)
{
    size_t count = 0, failed_count = 0;
    yyjson_arr_iter all = yyjson_arr_iter_with(items);
    for (yyjson_val *item; (item = yyjson_arr_iter_next(&all)) != NULL;) {
        if (tt_json_get(item, "name") != NULL) {
            count++;
            failed_count += !passes(kpi, item);
        }
    }
    if (count == 0) {
        fputs("There is no KPI to check; see \"tuttictl explain kpi.spec\"\n", stderr);
    }
    return count == 0 || failed_count > 0 ? EXIT_OFF_TARGET : TT_OK;
}

static int run_kpi(const struct ctl_args *args, struct tt_err *err)
{
    const struct kpi *kpi = args->state;
    CTL_AUTO_RESPONSE struct ctl_response response = {0};
    enum ctl_format format;
    int r = ctl_format_parse_data(kpi->output, &format, err);
    if (r != TT_OK || (r = fetch(args, &response, err)) != TT_OK) {
        return r;
    }
    yyjson_val *report = yyjson_doc_get_root(response.doc), *items = tt_json_get(report, "items");
    r = find_named(args, items, err);
    if (r != TT_OK) {
        return r;
    }
    if (format == CTL_FORMAT_TABLE) {
        show(kpi, items);
    } else {
        ctl_print_value(format, report);
    }
    fflush(stdout); /* the table precedes the messages in a pipeline's log */
    int64_t omitted = tt_json_get_i64(report, "omitted", 0);
    if (omitted > 0) {
        fprintf(stderr,
                "%" PRId64 " KPIs were not evaluated, because their namespace has too many; "
                "select them by name\n",
                omitted);
    }
    return !kpi->is_check ? TT_OK : omitted > 0 ? EXIT_OFF_TARGET : check(kpi, items);
}

static const struct ctl_option options[] = {
    CTL_OPTION(struct kpi, all_namespaces, "all-namespaces", 'A', NULL,
               "Report on all namespaces that you may read"),
    CTL_OPTION(struct kpi, days, "days", 0, "N", "Length of the trend, at most 400 (default: 30)"),
    CTL_OPTION(struct kpi, is_check, "check", 0, NULL,
               "Exit with 2 unless there are KPIs and all are on target"),
    CTL_OPTION(struct kpi, min_days, "min-days", 0, "N",
               "With --check, also require N consecutive days on target"),
    CTL_OPTION(struct kpi, allows_no_data, "allow-no-data", 0, NULL,
               "With --check, accept KPIs without data in their window"),
    CTL_OPTION(struct kpi, output, "output", 'o', "FORMAT", "json or yaml"),
    {.name = NULL},
};

const struct ctl_command ctl_kpi_commands[] = {
    {
        .name = "kpi",
        .usage = "[NAME...] [OPTIONS]",
        .summary = "Show KPIs with their trends and their days on target.",
        .help = "Shows deployment frequency, lead time, change failure rate, time to restore,\n"
                "workflow success and duration, availability and savings. They are always\n"
                "recorded; a KPI object adds a target. In the trend, each bar is one day (UTC),\n"
                "today is last, and a dot is a day without data. Errors exit with 1.\n\n"
                "Examples:\n"
                "  tuttictl kpi -n shop\n"
                "  tuttictl kpi -A -o json --days 90\n"
                "  tuttictl kpi availability lead-time -n shop --check --min-days 30",
        .options = options,
        .state = CTL_STATE(struct kpi, .days = 30),
        .args_max = CTL_WORDS_MAX,
        .needs_session = true,
        .has_detailed_exit_code = true,
        .prepare = prepare,
        .run = run_kpi,
    },
    {.name = NULL},
};
