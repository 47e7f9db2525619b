/* Serves /tutti/v1/stream, a WebSocket that carries GET requests as channels (multiplex.h).
 *
 * Happy path: the upgrade needs no permission, because each channel is authenticated, authorized
 * and limited as a request of its own. The upgrade request stays open, so the socket closes when
 * its credential is revoked. Without an upgrade, the route is the heartbeat of the socket's client:
 * it responds once a leader has confirmed that this server is current.
 * Failure: 400 for another subprotocol, and 503 for a heartbeat without a leader. */
#include "api/routes/features.h"
#include "api/serve/query.h"
#include "api/serve/worker.h"
#include "lib/http/multiplex.h"

/* Reports whether the path leads to a proxy other than a Site's. The path of a Site's proxy is
 * followed by the path at that site. */
static bool is_workload_proxy(struct tt_str path)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(1 << 10, 64 << 10);
    static const struct api_routing no_routes;
    for (;;) {
        struct api_path parsed = {0};
        if (api_path_parse(&no_routes, arena, TT_HTTP_GET, path, &parsed, NULL) != TT_OK ||
            !tt_str_eq_c(parsed.subresource, "proxy")) {
            return false;
        }
        if (!tt_str_eq_c(parsed.resource, "sites") || parsed.rest.len >= path.len) {
            return true;
        }
        path = parsed.rest;
    }
}

/* Rejects those proxies, because the console's guard cannot see inside the socket. This server does
 * not serve a proxy path whose fixed segments are percent-encoded, but a Kubernetes site does. */
static bool is_allowed(struct tt_str path)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(1 << 10, 64 << 10);
    struct tt_str decoded;
    return !is_workload_proxy(path) &&
           api_percent_decode(arena, path, false, &decoded, NULL) == TT_OK &&
           !is_workload_proxy(decoded);
}

static int respond_current(struct api_request *rq, struct tt_version *version, struct tt_err *err)
{
    (void)version, (void)err;
    api_respond_json(rq, 200, TT_STR("{}"));
    return TT_OK;
}

static int handle_stream(struct api_request *rq, struct tt_err *err)
{
    if (rq->http->upgrade.len == 0) {
        api_barrier(rq, respond_current);
        return TT_OK;
    }
    struct tt_http_upgrade upgrade;
    int r = tt_http_multiplex_accept(rq->ex, &upgrade, err);
    if (r != TT_OK) {
        return r;
    }
    api_stream_upgrade(rq, &upgrade);
    tt_http_multiplex_begin(rq->ex, is_allowed);
    return TT_OK;
}

static const struct api_route routes[] = {
    {"/tutti/v1/stream", TT_HTTP_GET, TT_ACCESS_AUTHENTICATED, handle_stream},
};
const struct api_feature api_stream_feature = {.name = "stream", API_ROUTES(routes)};
