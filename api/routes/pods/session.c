/* Serves pods/NAME/exec, attach and portforward. The server authorizes the request, finds the agent
 * of the pod's node and relays the client's protocol byte by byte (lib/http/splice.h).
 *
 * Happy path: the same upgrade is requested from the agent, and bytes flow after its 101. The agent
 * connection is dedicated to the session and ends with it, so nothing else can use it. Like a
 * watch, the stream is aborted when its permission is revoked (api/serve/guard.c). Failure: the
 * agent's error is passed on; an unreachable agent is a 503. */
#include "api/routes/features.h"
#include "api/routes/pods/connect.h"
#include "api/routes/pods/pod_agent.h"
#include "lib/http/splice.h"
#include "lib/http/uri.h"

enum { PATH_MAX_SIZE = 40 << 10 };

/* ---- streaming ---- */

static void session_cleanup(struct api_request *rq)
{
    if (rq->op) {
        tt_http_splice_drop(TT_TAKE(rq->op), api_tunnel_closed, api_tunnel_linger(rq));
    }
}

static void client_data(void *ctx, struct tt_http_exchange *ex, struct tt_str bytes)
{
    (void)ctx;
    const struct api_request *rq = tt_http_user(ex);
    tt_http_splice_data(rq->op, bytes);
}

static void client_drained(void *ctx, struct tt_http_exchange *ex)
{
    (void)ctx;
    const struct api_request *rq = tt_http_user(ex);
    tt_http_splice_drained(rq->op);
}

static void agent_accepted(void *ctx, const struct tt_http_header *headers, size_t header_count)
{
    const struct tt_http_upgrade upgrade = {headers, header_count, client_data, client_drained};
    api_stream_upgrade(ctx, &upgrade);
}

static void agent_ended(void *ctx, const struct tt_err *err)
{
    struct api_request *rq = ctx;
    rq->op = NULL; /* the splice frees itself */
    if (tt_sm_state(&rq->sm) != API_STREAMING) {
        api_fail(rq, err);
    } else {
        /* Also after an error, such as a missing close_notify: an abort would discard output. The
         * session's protocol shows whether the output is complete. */
        api_stream_end(rq);
    }
}

/* ---- start ---- */

/* Reports whether the client may use exec in all namespaces (ADR 0789). */
static bool is_administrator(struct api_request *rq)
{
    const struct tt_auth_basis basis = {.rbac = api_rbac_index(rq->worker)};
    const struct tt_rbac_request request = {.verb = TT_STR("create"),
                                            .group = TT_STR(""),
                                            .resource = TT_STR("pods"),
                                            .subresource = TT_STR("exec"),
                                            .ns = TT_STR(""),
                                            .name = TT_STR(""),
                                            .every_name = true};
    struct tt_rbac_grant rows;
    return tt_auth_allows(&rq->subject, &request, &basis, &rows);
}

/* Builds the path on the agent. The server resolves the container, and appends `priority` and
 * `podUID` to the client's query, which override any earlier values. */
static int write_path(struct api_request *rq, yyjson_val *pod, struct tt_str container,
                      struct tt_buf *path, struct tt_err *err)
{
    struct tt_str sub = rq->path.subresource;
    tt_buf_printf(path, "/%.*s/",
                  TT_STR_ARG(tt_str_eq_c(sub, "portforward") ? TT_STR("portForward") : sub));
    tt_uri_encode(path, rq->path.ns);
    tt_buf_char(path, '/');
    tt_uri_encode(path, rq->path.name);
    if (container.len > 0) {
        tt_buf_char(path, '/');
        tt_uri_encode(path, container);
    }
    tt_buf_char(path, '?');
    tt_buf_str(path, rq->http->query);
    tt_buf_printf(path, "&priority=%d&podUID=", is_administrator(rq));
    tt_uri_encode(path, tt_json_get_str(pod, "metadata.uid"));
    return tt_buf_ok(path) ? TT_OK : api_no_memory(err);
}

static int session_from(struct api_request *rq, struct tt_version *version, struct tt_err *err)
{
    static const struct tt_http_splice_events events = {.accepted = agent_accepted,
                                                        .ended = agent_ended};
    struct tt_str container = TT_STR("");
    struct tt_agent_endpoint endpoint;
    char uri[TT_AGENT_HOST_SIZE];
    yyjson_val *pod = NULL;
    TT_AUTO_BUF struct tt_buf path;
    tt_buf_init(&path, PATH_MAX_SIZE);
    int r = api_connect_review(rq, version, err);
    if (r == TT_EPENDING) {
        return api_reviews_send(rq, session_from, err);
    }
    r = r ? r : api_pod_agent(rq, version, &pod, &endpoint, err);
    if (r == TT_OK && !tt_str_eq_c(rq->path.subresource, "portforward")) {
        r = api_pod_container(rq, pod, &container, err);
    }
    r = r ? r
          : tt_agent_endpoint_identity(rq->worker->api->config.cluster_name, &endpoint, uri, err);
    r = r ? r : write_path(rq, pod, container, &path, err);
    r = r ? r : api_tunnel_acquire(rq, err);
    if (r) {
        return r;
    }
    const struct tt_http_tunnel_config tunnel = {.loop = rq->worker->loop,
                                                 .tls = rq->worker->api->config.client_tls,
                                                 .host = endpoint.host,
                                                 .port = endpoint.port,
                                                 .server_name = uri,
                                                 .limits_socket = true,
                                                 .path = tt_buf_view(&path)};
    struct tt_http_splice *splice = NULL;
    r = tt_http_splice_start(rq->ex, &tunnel, &events, rq, &splice, err);
    rq->op = splice;
    rq->cleanup = session_cleanup;
    return r;
}

static int handle_session(struct api_request *rq, struct tt_err *err)
{
    if (!rq->worker->api->config.client_tls) {
        return TT_FAIL(err, TT_EUNAVAILABLE,
                       "this server has no client certificate for connecting to agents");
    }
    if (rq->http->upgrade.len == 0) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "%.*s requires a connection upgrade to SPDY/3.1 or WebSocket",
                       TT_STR_ARG(rq->path.subresource));
    }
    api_barrier(rq, session_from);
    return TT_OK;
}

static const struct api_operation operations[] = {
    {TT_VERB_CREATE, "exec", NULL, handle_session},
    {TT_VERB_CREATE, "attach", NULL, handle_session},
    {TT_VERB_CREATE, "portforward", NULL, handle_session},
};
const struct api_feature api_session_feature = {.name = "sessions", API_OPERATIONS(operations)};
