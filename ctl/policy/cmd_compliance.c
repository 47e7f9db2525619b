/* tuttictl compliance prints the report that the server computes. Its subcommands print the
 * baseline and apply it in warn or enforce mode. */
#include <inttypes.h>

#include "ctl/common/output.h"
#include "ctl/common/session.h"
#include "ctl/common/table.h"
#include "lib/http/uri.h"
#include "lib/json/json.h"

#define BASELINE_PATH "/tutti/v1/compliance/baseline"
enum { TEXT_SIZE_MAX = 64 << 20 };

struct compliance {
    const char *by, *policy, *owner, *fail_on, *output;
    uint64_t limit;
    bool all_namespaces;
};

static bool is(const char *value, const char *expected)
{
    return tt_str_eq_c(tt_str_c(value), expected);
}

static int check_options(const struct ctl_args *args, struct tt_err *err)
{
    const struct compliance *options = args->state;
    enum ctl_format format;
    if (options->by != NULL && !is(options->by, "policy") && !is(options->by, "owner")) {
        return TT_FAIL(err, TT_EBADREQUEST, "--by must be policy or owner");
    }
    if (!is(options->fail_on, "warn") && !is(options->fail_on, "fail") &&
        !is(options->fail_on, "none")) {
        return TT_FAIL(err, TT_EBADREQUEST, "--fail-on must be warn, fail or none");
    }
    return ctl_format_parse_data(options->output, &format, err);
}

static void text_cell(struct ctl_table *table, yyjson_val *row, const char *path)
{
    struct tt_str text = tt_json_get_str(row, path);
    ctl_table_cell(table, text.len > 0 ? text : TT_STR("<none>"));
}

static int compare_violations(const void *a, const void *b)
{
    yyjson_val *x = *(yyjson_val *const *)a, *y = *(yyjson_val *const *)b;
    int order = tt_str_cmp(tt_json_get_str(x, "policy"), tt_json_get_str(y, "policy"));
    order =
        order != 0 ? order : tt_str_cmp(tt_json_get_str(x, "owner"), tt_json_get_str(y, "owner"));
    return order != 0 ? order : (x > y) - (x < y);
}

static void show_violations(yyjson_val *report, struct tt_buf *text)
{
    static const char *const columns[][2] = {
        {"POLICY", "policy"},    {"OWNER", "owner"},      {"NAMESPACE", "object.namespace"},
        {"KIND", "object.kind"}, {"NAME", "object.name"}, {"STATE", "state"},
        {"RESULT", "result"},    {"MESSAGE", "message"}};
    enum { COLUMNS = sizeof columns / sizeof columns[0] };
    yyjson_val *list = yyjson_obj_get(report, "violations"), *item;
    size_t i, count = 0;
    TT_AUTO_FREE yyjson_val **rows = tt_xcalloc(yyjson_arr_size(list) + 1, sizeof(yyjson_val *));
    yyjson_arr_foreach(list, i, count, item)
    {
        rows[i] = item;
    }
    qsort(rows, count, sizeof(yyjson_val *), compare_violations);
    TT_AUTO(ctl_table) table = ctl_table_new(COLUMNS);
    for (i = 0; count > 0 && i < COLUMNS; i++) {
        ctl_table_c(table, columns[i][0]);
    }
    for (i = 0; i < count * COLUMNS; i++) {
        text_cell(table, rows[i / COLUMNS], columns[i % COLUMNS][1]);
    }
    ctl_table_write(table, text);
    if (tt_json_get_i64(report, "omitted", 0) > 0) {
        tt_buf_printf(text, "%" PRId64 " more are not listed; use --by, --policy or --limit.\n",
                      tt_json_get_i64(report, "omitted", 0));
    }
    tt_buf_c(text, count > 0 ? "\n" : "");
}

static void show_counts(yyjson_val *report, bool is_by_policy, struct tt_buf *text)
{
    static const char *const columns[][2] = {
        {"FAIL", "fail"}, {"WARN", "warn"}, {"ERROR", "error"}, {"SKIP", "skip"}};
    TT_AUTO(ctl_table) table = ctl_table_new(is_by_policy ? 7 : 5);
    ctl_table_c(table, is_by_policy ? "POLICY" : "OWNER");
    if (is_by_policy) {
        ctl_table_c(table, "BINDING");
        ctl_table_c(table, "MODE");
    }
    for (size_t i = 0; i < 4; i++) {
        ctl_table_c(table, columns[i][0]);
    }
    yyjson_arr_iter rows =
        yyjson_arr_iter_with(yyjson_obj_get(report, is_by_policy ? "policies" : "owners"));
    for (yyjson_val *row; (row = yyjson_arr_iter_next(&rows)) != NULL;) {
        text_cell(table, row, is_by_policy ? "policy" : "owner");
        if (is_by_policy) {
            text_cell(table, row, "binding");
            ctl_table_c(table,
                        yyjson_is_true(yyjson_obj_get(row, "enforced")) ? "enforce" : "warn");
        }
        for (size_t i = 0; i < 4; i++) {
            ctl_table_u64(table, (uint64_t)tt_json_get_i64(row, columns[i][1], 0));
        }
    }
    ctl_table_write(table, text);
    tt_buf_char(text, '\n');
}

static void show(yyjson_val *report, const char *by)
{
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, TEXT_SIZE_MAX);
    if (by == NULL) {
        show_violations(report, &text);
    } else {
        show_counts(report, is(by, "policy"), &text);
    }
    yyjson_arr_iter policies = yyjson_arr_iter_with(yyjson_obj_get(report, "policies"));
    for (yyjson_val *each; (each = yyjson_arr_iter_next(&policies)) != NULL;) {
        if (yyjson_obj_get(each, "notScanned") != NULL) {
            tt_buf_printf(&text, "The policy %.*s is not scanned, because %.*s.\n",
                          TT_STR_ARG(tt_json_get_str(each, "policy")),
                          TT_STR_ARG(tt_json_get_str(each, "notScanned")));
        }
    }
    if (policies.max == 0) {
        tt_buf_c(&text, "The cluster has no bound policy; \"tuttictl compliance warn\" installs "
                        "the baseline.\n");
    }
    tt_buf_printf(
        &text,
        "Violations: %" PRId64 " fail, %" PRId64 " warn, %" PRId64 " error, %" PRId64 " skip.\n",
        tt_json_get_i64(report, "summary.fail", 0), tt_json_get_i64(report, "summary.warn", 0),
        tt_json_get_i64(report, "summary.error", 0), tt_json_get_i64(report, "summary.skip", 0));
    ctl_print_buf(&text);
}

static int run_report(const struct ctl_args *args, struct tt_err *err)
{
    const struct compliance *options = args->state;
    CTL_AUTO_RESPONSE struct ctl_response response = {0};
    TT_AUTO_BUF struct tt_buf path;
    enum ctl_format format;
    tt_buf_init(&path, TEXT_SIZE_MAX);
    tt_buf_printf(&path, "/tutti/v1/compliance?limit=%" PRIu64 "&namespace=", options->limit);
    tt_uri_encode(&path,
                  options->all_namespaces ? TT_STR("") : ctl_session_namespace(args->session));
    tt_buf_c(&path, "&policy=");
    tt_uri_encode(&path, tt_str_c(options->policy));
    tt_buf_c(&path, "&owner=");
    tt_uri_encode(&path, tt_str_c(options->owner));
    int r = ctl_format_parse_data(options->output, &format, err);
    if (r != TT_OK || (r = ctl_get(args->session, tt_buf_view(&path), &response, err)) != TT_OK) {
        return r;
    }
    yyjson_val *report = yyjson_doc_get_root(response.doc);
    if (format == CTL_FORMAT_TABLE) {
        show(report, options->by);
    } else {
        ctl_print_value(format, report);
    }
    int64_t count = tt_json_get_i64(report, "summary.fail", 0) +
                    tt_json_get_i64(report, "summary.error", 0) +
                    (is(options->fail_on, "warn") ? tt_json_get_i64(report, "summary.warn", 0) : 0);
    return count > 0 && !is(options->fail_on, "none") ? CTL_CHANGES : TT_OK;
}

/* ---- the baseline ---- */

static int run_baseline(const struct ctl_args *args, struct tt_err *err)
{
    CTL_AUTO_RESPONSE struct ctl_response response = {0};
    int r = ctl_get(args->session, TT_STR(BASELINE_PATH), &response, err);
    if (r == TT_OK) {
        ctl_print_value(CTL_FORMAT_YAML, yyjson_doc_get_root(response.doc));
    }
    return r;
}

/* Creates an object of the baseline unless it exists, so that local changes are kept. Sets the
 * action of a validating binding. */
static int install(struct ctl_session *session, yyjson_val *object, const char *action,
                   struct tt_err *err)
{
    CTL_AUTO_RESPONSE struct ctl_response response = {0};
    struct tt_str kind = tt_json_get_str(object, "kind");
    TT_AUTO_BUF struct tt_buf path;
    TT_AUTO_BUF struct tt_buf body;
    tt_buf_init(&path, TEXT_SIZE_MAX);
    tt_buf_init(&body, TEXT_SIZE_MAX);
    tt_buf_printf(&path, "/apis/%.*s/%sadmission%s",
                  TT_STR_ARG(tt_json_get_str(object, "apiVersion")),
                  tt_str_starts(kind, TT_STR("Mutating")) ? "mutating" : "validating",
                  tt_str_ends(kind, TT_STR("Binding")) ? "policybindings" : "policies");
    tt_json_write(&body, object);
    struct ctl_request request = {
        .method = "POST", .path = tt_buf_view(&path), .body = tt_buf_view(&body)};
    int r = ctl_send(session, &request, &response, err);
    if (r != TT_OK && response.status != 409) {
        return r;
    }
    tt_err_init(err);
    if (tt_json_get(object, "spec.validationActions") == NULL) {
        return TT_OK;
    }
    struct tt_str name = tt_json_get_str(object, "metadata.name");
    tt_buf_printf(&path, "/%.*s", TT_STR_ARG(name));
    tt_buf_reset(&body);
    tt_buf_printf(&body, "{\"spec\":{\"validationActions\":[\"%s\"]}}", action);
    request = (struct ctl_request){.method = "PATCH",
                                   .path = tt_buf_view(&path),
                                   .body = tt_buf_view(&body),
                                   .content_type = "application/merge-patch+json"};
    r = ctl_send(session, &request, &response, err);
    if (r == TT_OK) {
        ctl_print("%.*s: %s\n", TT_STR_ARG(name), is(action, "Deny") ? "enforce" : "warn");
    }
    return r;
}

static int set_mode(const struct ctl_args *args, const char *action, struct tt_err *err)
{
    CTL_AUTO_RESPONSE struct ctl_response response = {0};
    int r = ctl_get(args->session, TT_STR(BASELINE_PATH), &response, err);
    yyjson_arr_iter items =
        yyjson_arr_iter_with(yyjson_obj_get(yyjson_doc_get_root(response.doc), "items"));
    for (yyjson_val *item; r == TT_OK && (item = yyjson_arr_iter_next(&items)) != NULL;) {
        r = install(args->session, item, action, err);
    }
    return r;
}

static int run_enforce(const struct ctl_args *args, struct tt_err *err)
{
    return set_mode(args, "Deny", err);
}

static int run_warn(const struct ctl_args *args, struct tt_err *err)
{
    return set_mode(args, "Warn", err);
}

static const struct ctl_option report_options[] = {
    CTL_OPTION(struct compliance, all_namespaces, "all-namespaces", 'A', NULL,
               "Report on all namespaces and on cluster-scoped objects"),
    CTL_OPTION(struct compliance, by, "by", 0, "GROUP", "Count the violations by policy or owner"),
    CTL_OPTION(struct compliance, policy, "policy", 0, "NAME", "Only violations of this policy"),
    CTL_OPTION(struct compliance, owner, "owner", 0, "NAME", "Only objects of this owner"),
    CTL_OPTION(struct compliance, fail_on, "fail-on", 0, "RESULT",
               "Mildest result that exits with 2: warn (the default), fail or none"),
    CTL_OPTION(struct compliance, limit, "limit", 0, "COUNT",
               "Maximum number of listed violations (default: 1000)"),
    CTL_OPTION(struct compliance, output, "output", 'o', "FORMAT", "json or yaml"),
    {.name = NULL},
};

/* "compliance" is last, because the first command that matches is run. */
const struct ctl_command ctl_compliance_commands[] = {
    {
        .name = "compliance baseline",
        .usage = "[OPTIONS]",
        .summary = "Print the baseline policies that the server ships.",
        .help = "Prints the manifests, with the bindings in warn mode.\n\n"
                "Examples:\n"
                "  tuttictl compliance baseline >baseline.yaml",
        .needs_session = true,
        .run = run_baseline,
    },
    {
        .name = "compliance enforce",
        .usage = "[OPTIONS]",
        .summary = "Reject changes that violate the baseline policies.",
        .help = "Creates the missing objects of the baseline and sets its bindings to Deny.\n"
                "Existing objects that violate a policy are not changed.\n\n"
                "Examples:\n"
                "  tuttictl compliance enforce",
        .needs_session = true,
        .run = run_enforce,
    },
    {
        .name = "compliance warn",
        .usage = "[OPTIONS]",
        .summary = "Only warn about changes that violate the baseline policies.",
        .help = "Creates the missing objects of the baseline and sets its bindings to Warn.\n\n"
                "Examples:\n"
                "  tuttictl compliance warn",
        .needs_session = true,
        .run = run_warn,
    },
    {
        .name = "compliance",
        .usage = "[OPTIONS]",
        .summary = "List the objects that violate a policy.",
        .help = "Checks the desired and the observed state of the stored objects against the\n"
                "ValidatingAdmissionPolicies. Exits with 2 if there are violations, and with 1 on\n"
                "an error.\n\n"
                "Examples:\n"
                "  tuttictl compliance -A\n"
                "  tuttictl compliance -A --by owner\n"
                "  tuttictl compliance -n shop --fail-on fail",
        .options = report_options,
        .state = CTL_STATE(struct compliance, .fail_on = "warn"),
        .needs_session = true,
        .has_detailed_exit_code = true,
        .prepare = check_options,
        .run = run_report,
    },
    {.name = NULL},
};
