#include "api/routes/pods/proxy_target.h"

static int parse_target(struct tt_str text, struct tt_pod_port_query *query, bool *ret_is_tls,
                        struct tt_err *err)
{
    struct tt_str rest = text;
    struct tt_str parts[3];
    size_t count = 0;
    while (count < 3 && rest.ptr && tt_str_cut(&rest, ':', &parts[count])) {
        count++;
        if (rest.len == 0) {
            break;
        }
    }
    bool has_scheme = count == 3;
    bool is_tls = has_scheme && tt_str_eq_c(parts[0], "https");
    if (rest.len > 0 || count == 0 ||
        (has_scheme && parts[0].len > 0 && !is_tls && !tt_str_eq_c(parts[0], "http"))) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "\"%.*s\": must be NAME, NAME:PORT, http:NAME:PORT or https:NAME:PORT",
                       TT_STR_ARG(text));
    }
    query->name = parts[has_scheme];
    query->port = count > 1 ? parts[count - 1] : TT_STR("");
    *ret_is_tls = is_tls;
    return TT_OK;
}

int api_proxy_find(struct api_request *rq, struct tt_version *version,
                   struct api_proxy_target *ret_target, struct tt_err *err)
{
    struct tt_pod_port_query query = {.version = version,
                                      .arena = rq->arena,
                                      .is_service = !tt_str_eq_c(rq->path.resource, "pods"),
                                      .ns = rq->path.ns};
    int r = parse_target(rq->path.name, &query, &ret_target->is_tls, err);
    return r ? r : tt_pod_port_find(&query, &ret_target->port, err);
}
