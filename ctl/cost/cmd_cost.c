/* tuttictl cost, cost savings and cost export: print the reports that the server computes. */
#include <inttypes.h>
#include <stdio.h>

#include "ctl/common/output.h"
#include "ctl/common/session.h"
#include "ctl/common/table.h"
#include "lib/http/uri.h"
#include "lib/json/json.h"

enum { TEXT_SIZE_MAX = 64 << 20, BAR_WIDTH = 20, CHART_HEIGHT = 6 };

struct cost {
    const char *by, *since, *until, *selector, *output;
    bool all_namespaces;
};

static int fetch(const struct ctl_args *args, const char *view, struct ctl_response *ret,
                 struct tt_err *err)
{
    const struct cost *cost = args->state;
    const char *const parameters[][2] = {{"by", cost->by},
                                         {"since", cost->since},
                                         {"until", cost->until},
                                         {"labelSelector", cost->selector}};
    TT_AUTO_BUF struct tt_buf path;
    tt_buf_init(&path, TEXT_SIZE_MAX);
    tt_buf_printf(&path, "/tutti/v1/cost?view=%s&namespace=", view);
    /* Grouping by namespace implies all of them, unless the user has named one. */
    bool is_by_namespace = tt_str_eq_c(tt_str_c(cost->by), "namespace");
    if (!cost->all_namespaces && !(is_by_namespace && args->common.namespace == NULL)) {
        tt_uri_encode(&path, ctl_session_namespace(args->session));
    }
    for (size_t i = 0; i < sizeof parameters / sizeof parameters[0]; i++) {
        if (parameters[i][1] != NULL) {
            tt_buf_printf(&path, "&%s=", parameters[i][0]);
            tt_uri_encode(&path, tt_str_c(parameters[i][1]));
        }
    }
    const struct ctl_request request = {.method = "GET", .path = tt_buf_view(&path)};
    return (strcmp(view, "focus") == 0 ? ctl_send : ctl_send_json)(args->session, &request, ret,
                                                                   err);
}

static double amount(yyjson_val *val, const char *dotted)
{
    return ctl_number(tt_json_get(val, dotted));
}

static void number_cell(struct ctl_table *table, double number, const char *suffix)
{
    char text[64];
    snprintf(text, sizeof text, "%.2f%s", number, suffix);
    ctl_table_c(table, text);
}

/* Adds an amount. An unpriced target is not shown as free, and "+" marks an incomplete sum. */
static void money_cell(struct ctl_table *table, yyjson_val *group, const char *name)
{
    bool has_unpriced = tt_json_get_i64(group, "unpricedSeconds", 0) > 0;
    if (amount(group, "baselineCost") == 0 && amount(group, "cost") == 0 && has_unpriced) {
        ctl_table_c(table, "unpriced");
    } else {
        number_cell(table, amount(group, name), has_unpriced ? "+" : "");
    }
}

static void bar_cell(struct ctl_table *table, double share)
{
    TT_AUTO_BUF struct tt_buf bar;
    tt_buf_init(&bar, TEXT_SIZE_MAX);
    for (int i = 0; i < BAR_WIDTH && i + 0.5 < share * BAR_WIDTH; i++) {
        tt_buf_c(&bar, "█");
    }
    ctl_table_cell(table, tt_buf_view(&bar));
}

/* The optional leading columns of a table. */
struct layout {
    bool has_start, has_namespace;
};

static struct ctl_table *table_new(yyjson_val *report, const char *const *headers, size_t count,
                                   struct layout *ret_layout)
{
    yyjson_val *group;
    *ret_layout = (struct layout){0};
    yyjson_arr_iter groups = yyjson_arr_iter_with(tt_json_get(report, "groups"));
    while ((group = yyjson_arr_iter_next(&groups)) != NULL) {
        ret_layout->has_start |= tt_json_get(group, "start") != NULL;
        ret_layout->has_namespace |= tt_json_get(group, "namespace") != NULL;
    }
    struct ctl_table *table =
        ctl_table_new(count + ret_layout->has_start + ret_layout->has_namespace);
    if (ret_layout->has_start) {
        ctl_table_c(table, "START");
    }
    if (ret_layout->has_namespace) {
        ctl_table_c(table, "NAMESPACE");
    }
    for (size_t i = 0; i < count; i++) {
        ctl_table_c(table, headers[i]);
    }
    return table;
}

static void name_cells(struct ctl_table *table, struct layout layout, yyjson_val *group)
{
    if (layout.has_start) {
        ctl_table_cell(table, tt_json_get_str(group, "start"));
    }
    if (layout.has_namespace) {
        ctl_table_cell(table, tt_json_get_str(group, "namespace"));
    }
    ctl_table_cell(table, tt_json_get_str(group, "name"));
}

/* Draws one column per hour or day, with a resolution of an eighth of a line. */
static void show_chart(yyjson_val *series, struct tt_buf *text)
{
    static const char *const blocks[] = {" ", "▁", "▂", "▃", "▄", "▅", "▆", "▇", "█"};
    yyjson_val *costs = tt_json_get(series, "costs");
    size_t count = yyjson_arr_size(costs), width = count <= 36 ? 2 : 1;
    double top = 0;
    for (size_t i = 0; i < count; i++) {
        double cost = ctl_number(yyjson_arr_get(costs, i));
        top = cost > top ? cost : top;
    }
    if (top <= 0 || count < 2) {
        return;
    }
    tt_buf_printf(text, "\nCost per %s since %.*s\n",
                  tt_json_get_i64(series, "stepSeconds", 0) == 3600 ? "hour" : "day",
                  TT_STR_ARG(tt_json_get_str(series, "start")));
    for (int line = CHART_HEIGHT; line > 0; line--) {
        tt_buf_printf(text, "%9.2f ┤", top * line / CHART_HEIGHT);
        for (size_t i = 0; i < count * width; i++) {
            double cost = ctl_number(yyjson_arr_get(costs, i / width));
            int eighths = (int)(cost / top * CHART_HEIGHT * 8 + 0.5) - (line - 1) * 8;
            tt_buf_c(text, blocks[eighths < 0 ? 0 : eighths > 8 ? 8 : eighths]);
        }
        tt_buf_char(text, '\n');
    }
}

static void show_spending(yyjson_val *report, struct tt_buf *text)
{
    static const char *const headers[] = {"NAME", "COST", "SHARE", ""};
    struct layout layout;
    TT_AUTO(ctl_table) table = table_new(report, headers, 4, &layout);
    double total = amount(report, "total.cost");
    yyjson_arr_iter groups = yyjson_arr_iter_with(tt_json_get(report, "groups"));
    for (yyjson_val *group; (group = yyjson_arr_iter_next(&groups)) != NULL;) {
        double share = total > 0 ? amount(group, "cost") / total : 0;
        name_cells(table, layout, group);
        money_cell(table, group, "cost");
        number_cell(table, share * 100, "%");
        bar_cell(table, share);
    }
    ctl_table_write(table, text);
    show_chart(tt_json_get(report, "series"), text);
    tt_buf_printf(text, "\nTotal: %.2f %.*s", total,
                  TT_STR_ARG(tt_json_get_str(report, "currency")));
    yyjson_val *allocation = tt_json_get(report, "allocation");
    if (allocation != NULL) {
        tt_buf_printf(text, " (workloads %.2f, idle %.2f, overhead %.2f)",
                      amount(allocation, "workloads"), amount(allocation, "idle"),
                      amount(allocation, "overhead"));
    }
    tt_buf_printf(text, ". What runs now costs %.2f per month.\n", amount(report, "monthlyRate"));
    if (amount(allocation, "excess") > 0) {
        tt_buf_printf(text,
                      "At the prices of CPU and memory, the workloads cost %.2f more than their "
                      "nodes; their shares were scaled down.\n",
                      amount(allocation, "excess"));
    }
}

static void show_savings(yyjson_val *report, struct tt_buf *text)
{
    static const char *const headers[] = {"TARGET", "RUNNING", "BASELINE", "COST",
                                          "SAVED",  "SHARE",   "DECISION"};
    struct layout layout;
    TT_AUTO(ctl_table) table = table_new(report, headers, 7, &layout);
    yyjson_arr_iter groups = yyjson_arr_iter_with(tt_json_get(report, "groups"));
    for (yyjson_val *group; (group = yyjson_arr_iter_next(&groups)) != NULL;) {
        char running[64];
        int64_t seconds = tt_json_get_i64(group, "runningSeconds", 0);
        snprintf(running, sizeof running, "%" PRId64 "h%02dm%02ds", seconds / 3600,
                 (int)(seconds / 60 % 60), (int)(seconds % 60));
        name_cells(table, layout, group);
        ctl_table_c(table, running);
        money_cell(table, group, "baselineCost");
        money_cell(table, group, "cost");
        money_cell(table, group, "saved");
        number_cell(table, amount(group, "savedPercent"), "%");
        ctl_table_cell(table, tt_json_get_str(group, "decision"));
    }
    ctl_table_write(table, text);
    tt_buf_printf(text, "\nSaved %.2f of %.2f %.*s (%.2f%%).\n", amount(report, "total.saved"),
                  amount(report, "total.baselineCost"),
                  TT_STR_ARG(tt_json_get_str(report, "currency")),
                  amount(report, "total.savedPercent"));
}

static void show(yyjson_val *report, bool is_savings)
{
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, TEXT_SIZE_MAX);
    if (yyjson_arr_size(tt_json_get(report, "groups")) > 0) {
        tt_buf_printf(&text, "From %.*s to %.*s\n\n", TT_STR_ARG(tt_json_get_str(report, "from")),
                      TT_STR_ARG(tt_json_get_str(report, "to")));
        (is_savings ? show_savings : show_spending)(report, &text);
    } else if (tt_json_get_str(report, "currency").len == 0) {
        tt_buf_c(&text, "Nothing is recorded, because the cluster has no PriceBook; see "
                        "\"tuttictl cost import --help\".\n");
    } else {
        tt_buf_printf(&text, "No %s were recorded in this period.\n",
                      is_savings ? "savings" : "costs");
    }
    if (tt_json_get_i64(report, "total.unpricedSeconds", 0) > 0) {
        tt_buf_c(&text, "The total omits targets without a price (\"unpriced\" or \"+\"); "
                        "\"--by target\" names them.\n");
    }
    if (tt_json_get_i64(report, "ignoredPriceBooks", 0) > 0) {
        tt_buf_c(&text, "Some PriceBooks are not used, because they have another currency.\n");
    }
    ctl_print_buf(&text);
}

static int report(const struct ctl_args *args, bool is_savings, struct tt_err *err)
{
    const struct cost *cost = args->state;
    CTL_AUTO_RESPONSE struct ctl_response response = {0};
    enum ctl_format format;
    int r = ctl_format_parse_data(cost->output, &format, err);
    if (r != TT_OK || (r = fetch(args, is_savings ? "savings" : "", &response, err)) != TT_OK) {
        return r;
    }
    if (format == CTL_FORMAT_TABLE) {
        show(yyjson_doc_get_root(response.doc), is_savings);
    } else {
        ctl_print_value(format, yyjson_doc_get_root(response.doc));
    }
    return TT_OK;
}

static int run_cost(const struct ctl_args *args, struct tt_err *err)
{
    return report(args, false, err);
}

static int run_savings(const struct ctl_args *args, struct tt_err *err)
{
    return report(args, true, err);
}

static int run_export(const struct ctl_args *args, struct tt_err *err)
{
    CTL_AUTO_RESPONSE struct ctl_response response = {0};
    int r = fetch(args, "focus", &response, err);
    if (r == TT_OK) {
        ctl_print_buf(&response.body);
    }
    return r;
}

#define SELECTION_OPTIONS                                                                          \
    CTL_OPTION(struct cost, all_namespaces, "all-namespaces", 'A', NULL,                           \
               "Report on all namespaces"),                                                        \
        CTL_OPTION(struct cost, selector, "selector", 'l', "SELECTOR",                             \
                   "Only targets with these labels"),                                              \
        CTL_OPTION(struct cost, since, "since", 0, "TIME",                                         \
                   "Start: a date, a time, or an age such as 7d (default: 30d)"),                  \
        CTL_OPTION(struct cost, until, "until", 0, "TIME",                                         \
                   "End, in the same forms (default: now)")
#define OUTPUT_OPTION CTL_OPTION(struct cost, output, "output", 'o', "FORMAT", "json or yaml")

static const struct ctl_option cost_options[] = {
    CTL_OPTION(
        struct cost, by, "by", 0, "GROUP",
        "namespace, stack, label:KEY, target, hour or day (default: target; with -A, namespace)"),
    SELECTION_OPTIONS,
    OUTPUT_OPTION,
    {.name = NULL},
};
static const struct ctl_option savings_options[] = {
    CTL_OPTION(struct cost, by, "by", 0, "GROUP", "target (the default), hour or day"),
    SELECTION_OPTIONS,
    OUTPUT_OPTION,
    {.name = NULL},
};
static const struct ctl_option export_options[] = {SELECTION_OPTIONS, {.name = NULL}};

/* "cost" is last, because the first command that matches is run. */
const struct ctl_command ctl_cost_commands[] = {
    {
        .name = "cost savings",
        .usage = "[OPTIONS]",
        .summary = "Show what Schedules, Budgets and other bounds have saved.",
        .help =
            "Compares each target's cost with its baseline, the cost without any ScalingBound.\n"
            "With --by hour, prints the rows of the savings ledger.\n\n"
            "Examples:\n"
            "  tuttictl cost savings -n staging --since 7d\n"
            "  tuttictl cost savings -A --by hour --since 24h -o json",
        .options = savings_options,
        .state = CTL_ZERO_STATE(struct cost),
        .needs_session = true,
        .run = run_savings,
    },
    {
        .name = "cost export",
        .usage = "[OPTIONS]",
        .summary = "Export costs as CSV in the FinOps FOCUS 1.0 format.",
        .help = "Prints one row for each target and day. Time without a price is omitted.\n\n"
                "Examples:\n"
                "  tuttictl cost export -A --since 2027-01-01 --until 2027-02-01 >january.csv",
        .options = export_options,
        .state = CTL_ZERO_STATE(struct cost),
        .needs_session = true,
        .run = run_export,
    },
    {
        .name = "cost",
        .usage = "[OPTIONS]",
        .summary = "Show spending by namespace, label or Stack.",
        .help = "Prices what ran with the cluster's PriceBooks. With -A, the cost of the nodes is\n"
                "divided into workloads, idle capacity and overhead.\n\n"
                "Examples:\n"
                "  tuttictl cost -A\n"
                "  tuttictl cost -A --by label:team --since 7d\n"
                "  tuttictl cost -n staging --by stack",
        .options = cost_options,
        .state = CTL_ZERO_STATE(struct cost),
        .needs_session = true,
        .run = run_cost,
    },
    {.name = NULL},
};
