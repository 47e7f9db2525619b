/* Serves pods/NAME/proxy and services/NAME/proxy: forwards an HTTP request to a pod's port through
 * its node's agent, so that servers need no route into the pod network.
 *
 * Happy path: resolve the target, open a tunnel through the agent to the pod, send the request as
 * HTTP/1.1 (over TLS if requested), and stream the response back, adding the proxy prefix to
 * root-relative links. Bytes that the client has not accepted are buffered, and the pod is paused.
 *
 * The client's credentials are never forwarded. Pages are served from the API's origin, so a
 * sandbox policy denies them that origin's privileges. Failure: a Status before the response
 * starts; afterwards the stream is aborted. */
#include "api/routes/pods/proxy.h"

#include "api/routes/features.h"
#include "api/routes/metrics/relay.h"
#include "api/routes/pods/connect.h"
#include "api/routes/pods/proxy_links.h"
#include "api/routes/pods/proxy_target.h"
#include "api/serve/throttle.h"
#include "lib/http/response.h"
#include "lib/http/retained.h"
#include "lib/http/tunnel.h"

enum {
    HEAD_MAX = 64 << 10,
    BUFFER_MAX = 1 << 20,
    HEADERS_MAX = 20,
    CHUNK_MAX = 64 << 10,
    TLS_OVERHEAD = 128 << 10, /* generous allowance for TLS overhead */
    TLS_BODY_COPIES = 3,      /* in `head`, in the output buffer of `tls`, and in `ciphertext` */
};

/* One proxied request. If the client disconnects, it lives until its tunnel is closed. */
struct proxy {
    struct api_request *rq;            /* NULL after the response or a disconnect */
    struct tt_http_tunnel *tunnel;     /* frees itself; NULL once closed */
    struct tt_http_response *response; /* owned; parses the pod's response */
    struct tt_buf head;                /* request head; with TLS, the whole request */
    struct tt_str rest;                /* unsent part of rq's body; empty with TLS */
    struct tt_tls_pipe *tls;           /* owned; NULL for plaintext */
    struct tt_buf ciphertext;          /* TLS output to send */
    size_t ciphertext_sent;            /* bytes of ciphertext already sent */
    struct proxy_links links;          /* link rewriter for HTML */
    struct tt_buf buffered;            /* response bytes not yet sent to the client */
    bool is_api;                       /* see api_proxy_call */
    bool is_refused;                   /* the response is a redirect that must not be forwarded */
    bool is_streaming;                 /* the response has started */
    bool is_complete;                  /* the response is complete */
};

static void proxy_free(struct proxy *proxy)
{
    tt_http_response_free(proxy->response);
    tt_tls_pipe_free(proxy->tls);
    tt_buf_fini(&proxy->ciphertext);
    tt_buf_fini(&proxy->head);
    tt_buf_fini(&proxy->buffered);
    tt_free(proxy);
}

/* Detaches the call from its request, and aborts or frees it. During a graceful close, the pod
 * could keep the copies of the body in memory, which no limit counts any longer. */
static void detach(struct proxy *proxy)
{
    proxy->rq = NULL;
    if (proxy->tunnel) {
        tt_http_tunnel_abort(proxy->tunnel);
    } else {
        proxy_free(proxy);
    }
}

static void proxy_cleanup(struct api_request *rq)
{
    if (rq->op) {
        detach(TT_TAKE(rq->op));
    }
}

/* ---- response ---- */

/* Sends the buffered bytes, and ends the stream if the response is complete. Returns false if the
 * client must drain first. */
static bool flush(struct proxy *proxy)
{
    struct api_request *rq = proxy->rq;
    const struct tt_http_part part = {.bytes = tt_buf_view(&proxy->buffered)};
    if (part.bytes.len > 0 && tt_http_stream_write(rq->ex, &part, 1) != TT_OK) {
        return false;
    }
    tt_buf_reset(&proxy->buffered);
    if (proxy->is_complete) {
        api_stream_end(rq);
    }
    return true;
}

static void client_drained(void *ctx, struct tt_http_exchange *ex)
{
    (void)ctx;
    const struct api_request *rq = tt_http_user(ex);
    struct proxy *proxy = rq->op;
    bool ends = proxy && proxy->is_complete; /* this flush then frees the call */
    if (proxy && flush(proxy) && !ends && proxy->tunnel) {
        tt_http_tunnel_pause(proxy->tunnel, false);
    }
}

/* Excludes hop-by-hop headers and those that the proxy sets itself. */
static bool is_forwarded_header(struct tt_str name)
{
    static const char *const own[] = {"connection",        "keep-alive", "proxy-connection",
                                      "transfer-encoding", "upgrade",    "content-length",
                                      "trailer",           "te",         "content-security-policy"};
    bool is_own = false;
    for (size_t i = 0; i < sizeof own / sizeof own[0] && !is_own; i++) {
        is_own = tt_str_eq_c(name, own[i]);
    }
    return !is_own;
}

static bool is_api_header(struct tt_str name)
{
    return tt_str_eq_c(name, "content-type") || tt_str_eq_c(name, "warning") ||
           tt_str_eq_c(name, "retry-after") || tt_str_eq_c(name, "etag") ||
           tt_str_eq_c(name, "audit-id");
}

/* Returns the proxy prefix: the request path without the part meant for the pod. */
static struct tt_str root_of(const struct api_request *rq)
{
    struct tt_str path = rq->http->path;
    struct tt_str rest = rq->path.rest;
    return tt_str_ends(path, rest) ? tt_str_head(path, path.len - rest.len) : TT_STR("");
}

/* Enables link rewriting for HTML responses only. */
static void detect_html(struct proxy *proxy, const struct tt_http_header *header)
{
    bool is_type = tt_str_eq_c(header->name, "content-type");
    struct tt_str rest = header->value;
    struct tt_str type = TT_STR("");
    if (is_type && tt_str_cut(&rest, ';', &type) &&
        tt_str_eq_nocase(tt_str_trim(type), TT_STR("text/html"))) {
        proxy_links_init(&proxy->links, root_of(proxy->rq));
    }
}

/* Adds the proxy prefix to a root-relative redirect. */
static struct tt_http_header rewrite_location(const struct proxy *proxy,
                                              struct tt_http_header header)
{
    struct proxy_links links;
    proxy_links_init(&links, root_of(proxy->rq));
    if (tt_str_eq_c(header.name, "location") && proxy_links_needs_prefix(&links, header.value)) {
        const char *text = tt_arena_printf(proxy->rq->arena, "%.*s%.*s", TT_STR_ARG(links.prefix),
                                           TT_STR_ARG(header.value));
        header.value = text ? tt_str_c(text) : header.value;
    }
    return header;
}

static void on_response_head(void *ctx)
{
    struct proxy *proxy = ctx;
    struct tt_http_header headers[HEADERS_MAX];
    size_t count = 0;
    size_t all;
    int status = tt_http_response_status(proxy->response);
    /* A client would send its credential to the target of a redirect (CVE-2022-3172). */
    proxy->is_refused = proxy->is_api && status / 100 == 3 && status != 304;
    if (!proxy->rq || proxy->is_refused) {
        return;
    }
    const struct tt_http_header *found = tt_http_response_headers(proxy->response, &all);
    headers[count++] =
        (struct tt_http_header){TT_STR("content-security-policy"),
                                TT_STR("sandbox allow-forms allow-popups allow-scripts")};
    for (size_t i = 0; i < all && count < HEADERS_MAX; i++) {
        if (proxy->is_api && is_api_header(found[i].name)) {
            headers[count++] = found[i];
        } else if (!proxy->is_api && is_forwarded_header(found[i].name)) {
            detect_html(proxy, &found[i]);
            headers[count++] = rewrite_location(proxy, found[i]);
        }
    }
    proxy->is_streaming = true;
    api_stream_proxy(proxy->rq, status, headers, count, client_drained);
}

static void on_response_data(void *ctx, struct tt_str bytes)
{
    struct proxy *proxy = ctx;
    proxy_links_write(&proxy->links, bytes, &proxy->buffered);
}

/* ---- tunnel ---- */

/* Sends as much TLS output as the tunnel accepts. */
static int send_ciphertext(struct proxy *proxy)
{
    int r = TT_OK;
    while (r == TT_OK && proxy->ciphertext_sent < proxy->ciphertext.len &&
           !tt_http_tunnel_is_full(proxy->tunnel)) {
        struct tt_str left = tt_str_skip(tt_buf_view(&proxy->ciphertext), proxy->ciphertext_sent);
        struct tt_str chunk = tt_str_head(left, CHUNK_MAX);
        r = tt_http_tunnel_write(proxy->tunnel, chunk);
        proxy->ciphertext_sent += chunk.len;
    }
    if (proxy->ciphertext_sent == proxy->ciphertext.len) {
        tt_buf_reset(&proxy->ciphertext);
        proxy->ciphertext_sent = 0;
    }
    return r;
}

/* Sends the head, then as much of the body as the tunnel accepts. */
static void send_more(struct proxy *proxy)
{
    int r = proxy->tls ? send_ciphertext(proxy) : TT_OK;
    if (!proxy->tls && proxy->head.len > 0) {
        r = tt_http_tunnel_write(proxy->tunnel, tt_buf_view(&proxy->head));
        tt_buf_reset(&proxy->head);
    }
    while (r == TT_OK && proxy->rq && proxy->rest.len > 0 &&
           !tt_http_tunnel_is_full(proxy->tunnel)) {
        struct tt_str chunk = tt_str_head(proxy->rest, CHUNK_MAX);
        r = tt_http_tunnel_write(proxy->tunnel, chunk);
        proxy->rest = tt_str_skip(proxy->rest, chunk.len);
    }
    if (r != TT_OK) {
        tt_http_tunnel_close(proxy->tunnel);
    }
}

static void read_response(struct proxy *proxy, struct tt_str bytes)
{
    enum tt_http_response_state state = tt_http_response_read(proxy->response, &bytes);
    proxy->is_complete = state == TT_HTTP_RESPONSE_DONE;
    if ((state != TT_HTTP_RESPONSE_MORE && !proxy->is_complete) || !tt_buf_ok(&proxy->buffered) ||
        proxy->is_refused) {
        tt_http_tunnel_close(proxy->tunnel); /* tunnel_closed reports it to the client */
    } else if (proxy->is_streaming && !flush(proxy)) {
        tt_http_tunnel_pause(proxy->tunnel, true);
    }
}

/* Fails the request if its account has exceeded its share since it was admitted, and returns
 * whether it did. Only a request that the pod has not received may fail with 429. */
static bool throttle_handshake(struct proxy *proxy)
{
    struct tt_err err;
    tt_err_init(&err);
    if (tt_tls_pipe_has_written(proxy->tls) || api_throttle_resume(proxy->rq, &err) == TT_OK) {
        return false;
    }
    api_fail(proxy->rq, &err); /* proxy_cleanup closes the tunnel */
    return true;
}

static void tunnel_data(void *ctx, struct tt_str bytes)
{
    struct proxy *proxy = ctx;
    TT_AUTO_BUF struct tt_buf plaintext;
    tt_buf_init(&plaintext, BUFFER_MAX);
    if (!proxy->rq || proxy->is_complete) {
        return;
    }
    if (!proxy->tls) {
        read_response(proxy, bytes);
        return;
    }
    if (throttle_handshake(proxy)) {
        return;
    }
    /* The pod determines the cost of the handshake, for example through its certificates. */
    struct tt_cpu_share *cpu = proxy->rq->worker->cpu;
    struct tt_cpu_step step = tt_cpu_share_begin(cpu, proxy->rq->account);
    int r = tt_tls_pipe_step(proxy->tls, bytes, &proxy->ciphertext, &plaintext, NULL);
    tt_cpu_share_end(cpu, step);
    if (r != TT_OK || !tt_buf_ok(&proxy->ciphertext) || !tt_buf_ok(&plaintext)) {
        tt_http_tunnel_close(proxy->tunnel); /* tunnel_closed reports it to the client */
        return;
    }
    send_more(proxy);
    if (plaintext.len > 0) {
        read_response(proxy, tt_buf_view(&plaintext));
    }
}

static void tunnel_opened(void *ctx, const struct tt_http_header *headers, size_t header_count)
{
    struct proxy *proxy = ctx;
    (void)headers; /* nothing is negotiated */
    (void)header_count;
    if (proxy->tls) {
        tunnel_data(proxy, TT_STR_NONE); /* start the TLS handshake */
    } else {
        send_more(proxy);
    }
}

static void tunnel_writable(void *ctx)
{
    send_more(ctx);
}

static void report_failure(struct proxy *proxy, const struct tt_err *cause)
{
    struct api_request *rq = proxy->rq;
    struct tt_err err;
    tt_err_init(&err);
    if (!cause) {
        (void)TT_FAIL(
            &err, TT_EUNAVAILABLE, "%s",
            proxy->is_refused
                ? "the extension API server responded with a redirect, which is not permitted"
                : "the pod did not send a valid HTTP response");
    }
    if (proxy->is_streaming) {
        api_stream_abort(rq);
    } else {
        api_fail(rq, cause ? cause : &err);
    }
}

static void tunnel_closed(void *ctx, const struct tt_err *err)
{
    struct proxy *proxy = ctx;
    proxy->tunnel = NULL;
    if (!proxy->rq) {
        proxy_free(proxy);
        return;
    }
    bool was_complete = proxy->is_complete;
    proxy->is_complete = tt_http_response_end(proxy->response) == TT_HTTP_RESPONSE_DONE;
    if (!proxy->is_complete || !tt_buf_ok(&proxy->buffered) || proxy->is_refused) {
        report_failure(proxy, err);
    } else if (!was_complete) {
        (void)flush(proxy); /* on false, client_drained continues */
    }
}

/* ---- start ---- */

static int write_head(const struct api_request *rq, const struct api_proxy_call *call,
                      struct tt_buf *head, struct tt_err *err)
{
    static const char *const methods[] = {
        [TT_HTTP_GET] = "GET",         [TT_HTTP_HEAD] = "HEAD",   [TT_HTTP_POST] = "POST",
        [TT_HTTP_PUT] = "PUT",         [TT_HTTP_PATCH] = "PATCH", [TT_HTTP_DELETE] = "DELETE",
        [TT_HTTP_OPTIONS] = "OPTIONS", [TT_HTTP_LOCK] = "LOCK",   [TT_HTTP_UNLOCK] = "UNLOCK"};
    const struct tt_http_request *http = rq->http;
    tt_buf_printf(head, "%s %.*s%s%.*s HTTP/1.1\r\n", methods[http->method], TT_STR_ARG(call->path),
                  call->query.len > 0 ? "?" : "", TT_STR_ARG(call->query));
    tt_buf_printf(head, "host: %.*s:%u\r\nconnection: close\r\ncontent-length: %zu\r\n",
                  TT_STR_ARG(call->host), call->port.port, http->body.len);
    tt_buf_str(head, call->headers);
    const struct tt_http_header headers[] = {{TT_STR("accept"), http->accept},
                                             {TT_STR("content-type"), http->content_type},
                                             {TT_STR("if-none-match"), http->if_none_match}};
    for (size_t i = 0; i < sizeof headers / sizeof headers[0]; i++) {
        bool is_clean =
            tt_str_find(headers[i].value, '\r') < 0 && tt_str_find(headers[i].value, '\n') < 0;
        if (headers[i].value.len > 0 && is_clean) {
            tt_buf_printf(head, "%.*s: %.*s\r\n", TT_STR_ARG(headers[i].name),
                          TT_STR_ARG(headers[i].value));
        }
    }
    tt_buf_c(head, "\r\n");
    return tt_buf_ok(head) ? TT_OK : api_no_memory(err);
}

/* Passes the whole request to TLS at once. */
static int begin_tls(struct proxy *proxy, struct tt_tls_pipe_config config, struct tt_err *err)
{
    tt_buf_str(&proxy->head, proxy->rest);
    proxy->rest = TT_STR("");
    if (!tt_buf_ok(&proxy->head)) {
        return api_no_memory(err);
    }
    if (proxy->rq->ex) { /* the pod chooses how long the request stays open */
        tt_http_retain(proxy->rq->ex, TLS_BODY_COPIES * proxy->head.len);
    }
    config.request = tt_buf_view(&proxy->head);
    return tt_tls_pipe_new(&config, &proxy->tls, err);
}

static int open_tunnel(struct api_request *rq, struct proxy *proxy,
                       const struct api_proxy_call *call, struct tt_err *err)
{
    const struct tt_pod_port *target = &call->port;
    char uri[TT_AGENT_HOST_SIZE];
    int r =
        tt_agent_endpoint_identity(rq->worker->api->config.cluster_name, &target->agent, uri, err);
    const struct tt_http_tunnel_config config = {
        .loop = rq->worker->loop,
        .tls = rq->worker->api->config.client_tls,
        .host = target->agent.host,
        .port = target->agent.port,
        .server_name = uri,
        .limits_socket = true,
        .method = "POST",
        .path = target->path,
        .upgrade = TT_STR("tcp"),
        .events = {tunnel_opened, tunnel_data, tunnel_writable, tunnel_closed},
        .ctx = proxy};
    return r ? r : tt_http_tunnel_open(&config, &proxy->tunnel, err);
}

int api_proxy_send(struct api_request *rq, const struct api_proxy_call *call, struct tt_err *err)
{
    static const struct tt_http_response_events events = {on_response_head, on_response_data};
    int r = api_tunnel_acquire(rq, err);
    if (r) {
        return r;
    }
    struct proxy *proxy = TT_NEW(struct proxy);
    proxy->rq = rq;
    proxy->is_api = call->is_api;
    proxy->rest = rq->http->body;
    proxy->response = tt_http_response_new(&events, proxy, rq->http->method == TT_HTTP_HEAD);
    tt_buf_init(&proxy->head, HEAD_MAX + rq->http->body.len);
    tt_buf_init(&proxy->ciphertext, TLS_OVERHEAD + 2 * rq->http->body.len);
    tt_buf_init(&proxy->buffered, BUFFER_MAX);
    r = write_head(rq, call, &proxy->head, err);
    r = r || !call->is_tls ? r : begin_tls(proxy, call->tls, err);
    r = r ? r : open_tunnel(rq, proxy, call, err);
    if (r) {
        proxy_free(proxy);
        return r;
    }
    rq->op = proxy;
    rq->cleanup = proxy_cleanup;
    return TT_OK;
}

/* A pod's certificate is not verified, because the tunnel's destination is known and no CA signs
 * for pods. */
static int proxy_from(struct api_request *rq, struct tt_version *version, struct tt_err *err)
{
    struct api_proxy_target target;
    int r = api_connect_review(rq, version, err);
    if (r == TT_EPENDING) {
        return api_reviews_send(rq, proxy_from, err);
    }
    r = r ? r : api_proxy_find(rq, version, &target, err);
    if (r) {
        return r;
    }
    const struct api_proxy_call call = {.ns = rq->path.ns,
                                        .port = target.port,
                                        .host = target.port.pod,
                                        .path = rq->path.rest.len > 0 ? rq->path.rest : TT_STR("/"),
                                        .query = rq->http->query,
                                        .is_tls = target.is_tls};
    return api_proxy_send(rq, &call, err);
}

/* Redirects to the path with a trailing slash, which a page's relative links need. */
static int add_slash(struct api_request *rq, struct tt_err *err)
{
    const struct tt_http_request *http = rq->http;
    const char *location = tt_arena_printf(rq->arena, "%.*s/%s%.*s", TT_STR_ARG(http->path),
                                           http->query.len > 0 ? "?" : "", TT_STR_ARG(http->query));
    if (!location) {
        return api_no_memory(err);
    }
    const struct tt_http_header header = {TT_STR("location"), tt_str_c(location)};
    api_stream_proxy(rq, 301, &header, 1, NULL);
    api_stream_end(rq);
    return TT_OK;
}

static int handle_proxy(struct api_request *rq, struct tt_err *err)
{
    if (tt_str_eq_c(rq->path.resource, "nodes")) {
        return api_relay_to_node(rq, err);
    }
    if (!rq->worker->api->config.client_tls) {
        return TT_FAIL(err, TT_EUNAVAILABLE,
                       "this server has no client certificate for connecting to agents");
    }
    if (rq->http->upgrade.len > 0 || rq->http->method == TT_HTTP_OTHER) {
        return TT_FAIL(
            err, TT_EBADREQUEST,
            "only plain HTTP requests can be proxied: use port-forward for other protocols");
    }
    bool is_read = rq->http->method == TT_HTTP_GET || rq->http->method == TT_HTTP_HEAD;
    if (rq->path.rest.len == 0 && is_read) {
        return add_slash(rq, err);
    }
    api_barrier(rq, proxy_from);
    return TT_OK;
}

static const struct api_operation operations[] = {
    {TT_VERB_GET, "proxy", NULL, handle_proxy},    {TT_VERB_CREATE, "proxy", NULL, handle_proxy},
    {TT_VERB_UPDATE, "proxy", NULL, handle_proxy}, {TT_VERB_PATCH, "proxy", NULL, handle_proxy},
    {TT_VERB_DELETE, "proxy", NULL, handle_proxy},
};
const struct api_feature api_proxy_feature = {.name = "proxy", API_OPERATIONS(operations)};
