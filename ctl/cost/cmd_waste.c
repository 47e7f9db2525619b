/* Implements "cost waste", which lists the findings of IdlePolicies. */
#include "ctl/common/listing.h"
#include "ctl/common/output.h"
#include "ctl/common/table.h"
#include "lib/http/uri.h"
#include "model/cost/price.h"
#include "model/cost/scaling.h"

enum { PATH_SIZE_MAX = 1024, OUTPUT_SIZE_MAX = 64 << 20 };

struct waste_options {
    bool all_namespaces;
    const char *output;
};

struct waste {
    struct ctl_table *table;
    int64_t running, stopped; /* monthly costs */
    size_t count, unpriced;
    struct tt_str currency;
};

static const char *const columns[][2] = {
    {"KIND", "kind"},   {"NAME", "name"},         {"TYPE", "type"},
    {"OWNER", "owner"}, {"STEP", "step"},         {"MONTHLY COST", "monthlyCost"},
    {"SINCE", "since"}, {"APPROVAL", "approval"}, {"NOTE", "message"}};

static void add_finding(struct waste *waste, yyjson_val *policy, yyjson_val *finding)
{
    int64_t cost = 0;
    bool is_stopped = !tt_str_eq_c(tt_json_get_str(finding, "step"), "Reported") &&
                      (tt_scaling_kind(tt_json_get_str(finding, "kind")) != NULL ||
                       yyjson_is_true(yyjson_obj_get(finding, "stopObserved")));
    int64_t *total = is_stopped ? &waste->stopped : &waste->running;
    ctl_table_cell(waste->table, tt_json_get_str(policy, "metadata.namespace"));
    for (size_t i = 0; i < sizeof columns / sizeof columns[0]; i++) {
        struct tt_str text = tt_json_get_str(finding, columns[i][1]);
        bool is_cost = strcmp(columns[i][1], "monthlyCost") == 0;
        ctl_table_cell(waste->table, text.len > 0 ? text : tt_str_c(is_cost ? "unpriced" : "-"));
    }
    if (tt_money_parse(tt_json_get_str(finding, "monthlyCost"), &cost)) {
        waste->currency = tt_json_get_str(policy, "status.currency");
    } else {
        waste->unpriced++;
    }
    *total = tt_money_add(*total, cost);
    waste->count++;
}

static void print_findings(yyjson_val *policies)
{
    TT_AUTO(ctl_table) table = ctl_table_new(sizeof columns / sizeof columns[0] + 1);
    TT_AUTO_BUF struct tt_buf text;
    struct waste waste = {.table = table, .currency = TT_STR("")};
    char running[TT_MONEY_TEXT_SIZE], stopped[TT_MONEY_TEXT_SIZE];
    yyjson_val *policy, *finding;
    size_t i, j, count, findings;
    tt_buf_init(&text, OUTPUT_SIZE_MAX);
    ctl_table_c(table, "NAMESPACE");
    for (i = 0; i < sizeof columns / sizeof columns[0]; i++) {
        ctl_table_c(table, columns[i][0]);
    }
    yyjson_arr_foreach(policies, i, count, policy)
    {
        yyjson_arr_foreach(tt_json_get(policy, "status.findings"), j, findings, finding)
        {
            add_finding(&waste, policy, finding);
        }
    }
    if (waste.count == 0) {
        ctl_print("%s\n", count > 0 ? "No idle or orphaned resources found."
                                    : "No IdlePolicy found. Create one to find unused resources; "
                                      "see \"tuttictl explain idlepolicy.spec\".");
        return;
    }
    struct tt_str currency = waste.currency;
    ctl_table_write(table, &text);
    ctl_print("%.*s\nMonthly cost: %s%s%.*s still billed, %s stopped, %zu unpriced.\n",
              TT_STR_ARG(tt_buf_view(&text)), tt_money_format(waste.running, 2, running),
              currency.len > 0 ? " " : "", TT_STR_ARG(currency),
              tt_money_format(waste.stopped, 2, stopped), waste.unpriced);
}

static int run_waste(const struct ctl_args *args, struct tt_err *err)
{
    const struct waste_options *options = args->state;
    CTL_AUTO_RESPONSE struct ctl_response response = {0};
    TT_AUTO_BUF struct tt_buf path;
    enum ctl_format format = CTL_FORMAT_TABLE;
    tt_buf_init(&path, PATH_SIZE_MAX);
    tt_buf_c(&path, "/apis/" TT_COST_VERSION);
    if (!options->all_namespaces) {
        tt_buf_c(&path, "/namespaces/");
        tt_uri_encode(&path, ctl_session_namespace(args->session));
    }
    tt_buf_c(&path, "/idlepolicies?");
    int r = ctl_format_parse(options->output, &format, err);
    if (r == TT_OK) {
        r = ctl_list(args->session, tt_buf_view(&path), &response, err);
    }
    if (r == TT_OK && format != CTL_FORMAT_TABLE) {
        ctl_print_value(format, yyjson_doc_get_root(response.doc));
    } else if (r == TT_OK) {
        print_findings(yyjson_obj_get(yyjson_doc_get_root(response.doc), "items"));
    }
    return r;
}

static const struct ctl_option waste_options[] = {
    CTL_OPTION(struct waste_options, all_namespaces, "all-namespaces", 'A', NULL,
               "List the findings of all namespaces"),
    CTL_OPTION(struct waste_options, output, "output", 'o', "FORMAT",
               "Print the IdlePolicies as json or yaml"),
    {.name = NULL},
};

const struct ctl_command ctl_waste_commands[] = {
    {
        .name = "cost waste",
        .usage = "[OPTIONS]",
        .summary = "List idle and orphaned resources with their cost.",
        .help =
            "Lists what the IdlePolicies have found, with the owner, the monthly cost and the\n"
            "current step of each resource. To decide on a deletion, pass the name in the\n"
            "APPROVAL column to \"tuttictl workflow approve\" or \"tuttictl workflow reject\".\n\n"
            "Examples:\n"
            "  tuttictl cost waste -n staging\n"
            "  tuttictl cost waste -A",
        .options = waste_options,
        .state = CTL_ZERO_STATE(struct waste_options),
        .needs_session = true,
        .run = run_waste,
    },
    {.name = NULL},
};
