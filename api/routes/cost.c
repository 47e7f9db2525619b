/* Serves GET /tutti/v1/cost: a report on the savings ledger (model/cost/report.h).
 *
 * The caller needs permission to get costreports.cost.tutti.dev in the namespace, or in the cluster
 * for a report without one. A report reads one version of the store and writes nothing.
 *
 * Failure: 400 for an invalid parameter, 403 without the permission, 413 for too many rows. */
#include "api/routes/cost.h"

#include "api/admission/context.h"
#include "api/admission/object.h"
#include "api/routes/features.h"
#include "api/serve/worker.h"
#include "base/duration.h"
#include "base/intmath.h"
#include "lib/http/uri.h"
#include "model/cost/report.h"

enum { OUTPUT_SIZE_MAX = 48 << 20, NAMESPACE_SIZE_MAX = 63 };

struct tt_prices *api_prices_new(struct tt_version *version)
{
    struct tt_prices *prices = tt_prices_new();
    TT_AUTO(tt_scan) scan = NULL;
    int r = tt_scan_new(version, TT_STR(TT_PRICE_BOOKS_PREFIX), TT_STR(TT_PRICE_BOOKS_PREFIX "~"),
                        0, &scan, NULL);
    for (const struct tt_item *item; r == TT_OK && (item = tt_scan_next(scan)) != NULL;) {
        tt_prices_add(prices, item->value.bytes);
    }
    return prices;
}

static bool may_read_costs(struct api_request *rq, struct tt_version *version, struct tt_str ns)
{
    struct tt_admission admission = {.version = version,
                                     .arena = rq->arena,
                                     .subject = &rq->subject,
                                     .rbac = api_rbac_index(rq->worker),
                                     .kinds = rq->kinds};
    const struct tt_rbac_request request = {.verb = TT_STR("get"),
                                            .group = TT_STR("cost.tutti.dev"),
                                            .resource = TT_STR("costreports"),
                                            .subresource = TT_STR(""),
                                            .ns = ns,
                                            .name = TT_STR("")};
    return tt_admission_allows(&admission, &request);
}

struct tt_prices *api_plan_prices_new(struct api_request *rq, struct tt_version *version,
                                      struct tt_str ns)
{
    bool has_books = tt_version_count_range(version, TT_STR(TT_PRICE_BOOKS_PREFIX),
                                            TT_STR(TT_PRICE_BOOKS_PREFIX "~")) > 0;
    return has_books && may_read_costs(rq, version, ns) ? api_prices_new(version) : NULL;
}

static struct tt_str parameter(const struct tt_query *parameters, const char *name)
{
    const struct tt_str *value = tt_query_get(parameters, name);
    return value != NULL ? *value : TT_STR("");
}

static int parse_grouping(struct tt_str by, struct tt_report_query *query, struct tt_err *err)
{
    static const char *const names[] = {
        [TT_REPORT_BY_NAMESPACE] = "namespace", [TT_REPORT_BY_STACK] = "stack",
        [TT_REPORT_BY_LABEL] = "label:",        [TT_REPORT_BY_TARGET] = "target",
        [TT_REPORT_BY_HOUR] = "hour",           [TT_REPORT_BY_DAY] = "day"};
    if (by.len == 0) {
        query->by =
            query->is_savings || query->ns.len > 0 ? TT_REPORT_BY_TARGET : TT_REPORT_BY_NAMESPACE;
        return TT_OK;
    }
    for (size_t i = query->is_savings ? TT_REPORT_BY_TARGET : 0; i <= TT_REPORT_BY_DAY; i++) {
        query->by = (enum tt_report_by)i;
        query->label = tt_str_skip(by, strlen(names[i]));
        if (tt_str_starts(by, tt_str_c(names[i])) &&
            (query->label.len > 0) == (i == TT_REPORT_BY_LABEL)) {
            return TT_OK;
        }
    }
    return TT_FAIL(err, TT_EBADREQUEST, "cannot group by \"%.*s\": use %starget, hour or day",
                   TT_STR_ARG(tt_utf8_head(by, 64)),
                   query->is_savings ? "" : "namespace, stack, label:KEY, ");
}

/* Parses a date, an RFC 3339 time or an age. Keeps *ret_ms if the parameter is absent. */
static int parse_time(const struct tt_query *parameters, const char *name, uint64_t now_ms,
                      uint64_t *ret_ms, struct tt_err *err)
{
    struct tt_str text = parameter(parameters, name);
    uint64_t age_ms;
    if (text.len == 0 || tt_price_date_parse(text, ret_ms) || tt_time_parse(text, ret_ms)) {
        return TT_OK;
    }
    if (tt_duration_parse_age(text, &age_ms)) {
        *ret_ms = now_ms - tt_u64_min(now_ms, age_ms);
        return TT_OK;
    }
    return TT_FAIL(err, TT_EBADREQUEST,
                   "%s must be a date (2027-01-31), an RFC 3339 time, or an age such as 12h or 7d",
                   name);
}

static int parse_period(const struct tt_query *parameters, struct tt_report_query *query,
                        struct tt_err *err)
{
    query->to_ms = query->now_ms;
    int r = parse_time(parameters, "until", query->now_ms, &query->to_ms, err);
    if (r != TT_OK) {
        return r;
    }
    query->from_ms = query->to_ms - tt_u64_min(query->to_ms, 30 * TT_DAY_MS);
    r = parse_time(parameters, "since", query->now_ms, &query->from_ms, err);
    if (r == TT_OK && query->from_ms >= query->to_ms) {
        return TT_FAIL(err, TT_EBADREQUEST, "the period is empty: since must be before until");
    }
    return r;
}

static int parse_query(struct api_request *rq, struct tt_report_query *query, bool *ret_is_focus,
                       struct tt_err *err)
{
    struct tt_query parameters;
    int r = tt_query_parse(rq->http->query, rq->arena, &parameters, err);
    if (r != TT_OK) {
        return r;
    }
    struct tt_str view = parameter(&parameters, "view");
    query->ns = parameter(&parameters, "namespace");
    query->is_savings = tt_str_eq_c(view, "savings");
    *ret_is_focus = tt_str_eq_c(view, "focus");
    if (view.len > 0 && !query->is_savings && !*ret_is_focus) {
        return TT_FAIL(err, TT_EBADREQUEST, "view must be savings or focus");
    }
    if (query->ns.len > NAMESPACE_SIZE_MAX || tt_str_find(query->ns, ':') >= 0) {
        return TT_FAIL(err, TT_EBADREQUEST, "namespace is not a valid name");
    }
    r = parse_grouping(*ret_is_focus ? TT_STR("day") : parameter(&parameters, "by"), query, err);
    if (r == TT_OK && rq->query.label_selector.len > 0) {
        r = tt_label_selector_parse(rq->arena, rq->query.label_selector, &query->selector, err);
    }
    return r != TT_OK ? r : parse_period(&parameters, query, err);
}

/* Sets query->ns_uid if the namespace exists. */
static int find_namespace(struct api_request *rq, struct tt_version *version,
                          struct tt_report_query *query, struct tt_err *err)
{
    struct tt_admission admission = {.version = version, .arena = rq->arena, .kinds = rq->kinds};
    const struct tt_object_ref ref = {.resource = TT_STR("namespaces"), .name = query->ns};
    struct tt_str key = query->ns.len > 0 ? admission_key(&admission, &ref) : TT_STR("");
    const struct tt_item *item = key.len > 0 ? tt_version_get(version, key) : NULL;
    yyjson_doc *doc = NULL;
    int r = item != NULL ? tt_json_read(rq->arena, item->value.bytes, &doc, err) : TT_OK;
    query->ns_uid = tt_json_get_str(yyjson_doc_get_root(doc), "metadata.uid");
    return r;
}

static int add_accounts(struct tt_report *report, const struct tt_report_query *query,
                        void *version, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf from;
    TT_AUTO_BUF struct tt_buf to;
    TT_AUTO(tt_scan) scan = NULL;
    tt_report_range(query, &from, &to);
    int r = tt_scan_new(version, tt_buf_view(&from), tt_buf_view(&to), 0, &scan, err);
    for (const struct tt_item *item; r == TT_OK && (item = tt_scan_next(scan)) != NULL;) {
        r = tt_report_add(report, item->value.bytes, err);
    }
    return r;
}

static int respond(struct api_request *rq, struct tt_version *version, struct tt_err *err)
{
    struct tt_report_query query = {.now_ms = tt_clock_wall_ms(rq->worker->api->config.clock)};
    bool is_focus;
    int r = parse_query(rq, &query, &is_focus, err);
    if (r != TT_OK) {
        return r;
    }
    if (!may_read_costs(rq, version, query.ns)) {
        return TT_FAIL(
            err, TT_EFORBIDDEN, "you need permission to get costreports.cost.tutti.dev in %s%.*s",
            query.ns.len > 0 ? "the namespace " : "all namespaces", TT_STR_ARG(query.ns));
    }
    r = find_namespace(rq, version, &query, err);
    if (r != TT_OK) {
        return r;
    }
    TT_AUTO(tt_prices) prices = api_prices_new(version);
    query.prices = prices;
    TT_AUTO_BUF struct tt_buf out;
    tt_buf_init(&out, OUTPUT_SIZE_MAX);
    struct tt_report_output output = {.text = &out,
                                      .is_focus = is_focus,
                                      .account_id = tt_str_c(rq->worker->api->config.cluster_name)};
    r = tt_report_render(&query, add_accounts, version, &output, err);
    if (r != TT_OK) {
        return r;
    }
    for (size_t i = 0; i < output.summarized_count; i++) {
        tt_issues_add(&rq->warnings, TT_ISSUE_NOT_SUPPORTED, TT_STR(""),
                      "the report is too large, so the namespace %s is summarized: select that "
                      "namespace or a shorter period to list its targets",
                      output.summarized[i]);
    }
    api_respond_typed(rq, 200, is_focus ? "text/csv" : "application/json", tt_buf_view(&out));
    return TT_OK;
}

static int handle_cost(struct api_request *rq, struct tt_err *err)
{
    (void)err;
    rq->uses_rbac = true;
    api_barrier(rq, respond);
    return TT_OK;
}

static const struct api_route routes[] = {
    {"/tutti/v1/cost", TT_HTTP_GET, TT_ACCESS_AUTHENTICATED, handle_cost},
};
const struct api_feature api_cost_feature = {.name = "cost", API_ROUTES(routes)};
