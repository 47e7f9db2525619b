/* Serves GET /tutti/v1/kpi: the KPIs of one namespace or of all (model/kpi/report.h).
 *
 * The caller needs permission to list kpis.delivery.tutti.dev in a namespace, and to get
 * costreports.cost.tutti.dev for its savings. A report on all namespaces covers the permitted ones.
 *
 * Failure: 400 for an invalid parameter, 403, 404 for a missing namespace, 413 if too large. */
#include "api/auth/auth.h"
#include "api/routes/features.h"
#include "api/serve/worker.h"
#include "base/json.h"
#include "lib/http/uri.h"
#include "model/cost/scaling.h"
#include "model/kpi/report.h"

enum { OUTPUT_SIZE_MAX = 16 << 20, NAMES_SIZE_MAX = 4096 };
#define NAMESPACES "o/core/namespaces//"

static bool may(struct api_request *rq, const struct tt_kpi_query *query, const char *verb,
                const char *group, const char *resource)
{
    const struct tt_auth_basis basis = {query->version, api_rbac_index(rq->worker)};
    struct tt_rbac_grant grant = {0};
    const struct tt_rbac_request request = {.verb = tt_str_c(verb),
                                            .group = tt_str_c(group),
                                            .resource = tt_str_c(resource),
                                            .subresource = TT_STR(""),
                                            .ns = query->ns,
                                            .name = TT_STR(""),
                                            .every_name = true};
    return tt_auth_allows(&rq->subject, &request, &basis, &grant);
}

/* Reports whether the caller may read the KPIs of query->ns, and sets query->may_read_costs. */
static bool authorize(struct api_request *rq, struct tt_kpi_query *query)
{
    bool is_allowed = may(rq, query, "list", TT_KPI_GROUP, "kpis");
    query->may_read_costs = is_allowed && may(rq, query, "get", TT_COST_GROUP, "costreports");
    return is_allowed;
}

static int parse_query(struct api_request *rq, struct tt_kpi_query *query, struct tt_err *err)
{
    struct tt_query parameters;
    int r = tt_query_parse(rq->http->query, rq->arena, &parameters, err);
    if (r != TT_OK) {
        return r;
    }
    const struct tt_str *ns = tt_query_get(&parameters, "namespace");
    const struct tt_str *days = tt_query_get(&parameters, "days");
    const struct tt_str *declared = tt_query_get(&parameters, "declared");
    const struct tt_str *names = tt_query_get(&parameters, "names");
    uint64_t day_count = TT_KPI_TREND_DAYS;
    if (days != NULL &&
        (!tt_str_to_u64(*days, &day_count) || day_count < 1 || day_count > TT_KPI_DAYS_MAX)) {
        return TT_FAIL(err, TT_EBADREQUEST, "days must be from 1 to %d", TT_KPI_DAYS_MAX);
    }
    if (names != NULL && names->len > NAMES_SIZE_MAX) {
        return TT_FAIL(err, TT_EBADREQUEST, "names must have at most %d bytes", NAMES_SIZE_MAX);
    }
    query->ns = ns != NULL ? *ns : TT_STR("");
    query->day_count = (size_t)day_count;
    query->names = names != NULL ? *names : TT_STR("");
    query->is_declared_only =
        query->names.len > 0 || (declared != NULL && tt_str_eq_c(*declared, "true"));
    query->omits_unused = query->ns.len == 0;
    return TT_OK;
}

static int check_namespace(struct api_request *rq, struct tt_kpi_query *query, struct tt_err *err)
{
    struct tt_str shown = tt_utf8_head(query->ns, 64);
    if (!authorize(rq, query)) {
        return TT_FAIL(err, TT_EFORBIDDEN,
                       "you need permission to list kpis." TT_KPI_GROUP " in the namespace %.*s",
                       TT_STR_ARG(shown));
    }
    return tt_kpi_namespace(query->version, query->ns) != NULL
               ? TT_OK
               : TT_FAIL(err, TT_ENOTFOUND, "namespaces \"%.*s\" not found", TT_STR_ARG(shown));
}

/* Evaluates each permitted namespace. Returns the number of omitted KPIs. */
static size_t evaluate_all(struct api_request *rq, struct tt_kpi_query *query,
                           const struct tt_buf *out)
{
    size_t omitted = 0;
    TT_AUTO(tt_scan) scan = tt_kpi_scan_new(query->version, NAMESPACES, "");
    for (const struct tt_item *item; tt_buf_ok(out) && (item = tt_scan_next(scan)) != NULL;) {
        query->ns = tt_str_skip(item->key, strlen(NAMESPACES));
        omitted += authorize(rq, query) ? tt_kpi_evaluate(query) : 0;
    }
    return omitted;
}

static void write_item(void *ctx, const struct tt_kpi_result *result)
{
    tt_kpi_result_write(ctx, result);
}

static int respond(struct api_request *rq, struct tt_version *version, struct tt_err *err)
{
    struct tt_json_writer w;
    struct tt_kpi_query query = {.version = version,
                                 .now_ms = tt_clock_wall_ms(rq->worker->api->config.clock),
                                 .each = write_item,
                                 .ctx = &w};
    int r = parse_query(rq, &query, err);
    if (r != TT_OK || (query.ns.len > 0 && (r = check_namespace(rq, &query, err)) != TT_OK)) {
        return r;
    }
    char now[TT_TIME_TEXT_SIZE];
    TT_AUTO_BUF struct tt_buf out;
    tt_buf_init(&out, OUTPUT_SIZE_MAX);
    tt_json_begin(&w, &out);
    tt_json_object(&w, NULL);
    tt_json_str(&w, "time", tt_str(now, tt_time_format(query.now_ms, now)));
    tt_json_array(&w, "items");
    size_t omitted = query.ns.len > 0 ? tt_kpi_evaluate(&query) : evaluate_all(rq, &query, &out);
    tt_json_array_end(&w);
    tt_json_u64(&w, "omitted", omitted);
    tt_json_object_end(&w);
    if (!tt_buf_ok(&out)) {
        return TT_FAIL(err, TT_ETOOLARGE,
                       "the report is too large: select a namespace or fewer days");
    }
    api_respond_typed(rq, 200, "application/json", tt_buf_view(&out));
    return TT_OK;
}

static int handle_kpi(struct api_request *rq, struct tt_err *err)
{
    (void)err;
    rq->uses_rbac = true;
    api_barrier(rq, respond);
    return TT_OK;
}

static const struct api_route routes[] = {
    {"/tutti/v1/kpi", TT_HTTP_GET, TT_ACCESS_AUTHENTICATED, handle_kpi},
};
const struct api_feature api_kpi_feature = {.name = "kpi", API_ROUTES(routes)};
