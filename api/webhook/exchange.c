/* The stages of an exchange:
 *   resolve name ─▶ open tunnel ─▶ TLS and HTTP ─▶ close handles ─▶ ended
 * The first response, failure or timeout decides the result, and the rest is cleanup. For a
 * Service, TLS runs through the tunnel that the node's agent opens to the pod, so the agent cannot
 * read the traffic.
 * A URL's host must be allowed by the operator and is never a link-local or metadata address.
 * Redirects are not followed. A scrape is a plain GET through the same tunnel, and an event a
 * plain POST. */
#include "api/webhook/exchange.h"

#include <inttypes.h>
#include <stdio.h>

#include "api/resolver/pod.h"
#include "base/crash.h"
#include "base/egress.h"
#include "base/elide.h"
#include "base/host_port.h"
#include "lib/http/response.h"
#include "lib/http/tunnel.h"
#include "lib/tls/address.h"
#include "lib/tls/pipe.h"
#include "store/store.h"

enum {
    HEAD_MAX = 8 << 10,
    CHUNK_MAX = 64 << 10,
    HOST_SIZE = 256,
    PORT_DEFAULT = 443,
    OUT_MAX = 2 * TT_WEBHOOK_RESPONSE_SIZE_MAX, /* one encrypted request */
    HTTP_OK = 200,
};

struct webhook_exchange {
    struct webhook_exchange_config config;
    struct tt_webhook_call *call;      /* same as config.call */
    struct tt_timer timer;             /* the call's timeout */
    uv_getaddrinfo_t resolve;          /* lookup of a URL's host */
    struct tt_http_tunnel *tunnel;     /* frees itself; NULL if not open */
    struct tt_tls_pipe *tls;           /* owned */
    struct tt_http_response *response; /* owned */
    struct tt_buf request;             /* plaintext HTTP; may contain secrets */
    struct tt_buf out;                 /* encrypted, not yet written to the tunnel */
    struct tt_buf body;                /* response body */
    char host[HOST_SIZE];              /* for certificate verification and messages */
    uint16_t port;
    unsigned open;     /* handles that have not closed yet */
    bool is_resolving; /* the lookup is in flight */
    bool is_ending;    /* the call's result is set */
};

static bool is_get(const struct tt_webhook_call *call)
{
    return call->endpoint.is_scrape || call->endpoint.headers.len > 0;
}

/* ---- completion ---- */

/* Wipes and frees a buffer that may have held a Secret. */
static void wipe(struct tt_buf *buf)
{
    if (buf->ptr != NULL) {
        explicit_bzero(buf->ptr, buf->cap);
    }
    tt_buf_fini(buf);
}

static void release(struct webhook_exchange *exchange)
{
    if (--exchange->open > 0) {
        return;
    }
    struct webhook_exchange_config config = exchange->config;
    tt_tls_pipe_free(exchange->tls);
    tt_http_response_free(exchange->response);
    wipe(&exchange->request);
    wipe(&exchange->body);
    tt_buf_fini(&exchange->out);
    tt_free(exchange);
    config.ended(config.ctx, config.call);
}

static void timer_closed(struct tt_timer *timer)
{
    release(TT_CONTAINER_OF(timer, struct webhook_exchange, timer));
}

static void end(struct webhook_exchange *exchange, int code, const char *why)
{
    struct tt_webhook_call *call = exchange->call;
    if (exchange->is_ending) {
        return;
    }
    exchange->is_ending = true;
    call->code = code;
    if (code != TT_OK && is_get(call)) {
        (void)tt_elide(tt_str_c(why), call->message, sizeof call->message);
    } else if (code != TT_OK) {
        struct tt_str path = call->endpoint.path;
        TT_AUTO_FREE char *text = tt_xasprintf(
            "failed to call webhook: Post \"https://%s:%u%.*s?timeout=%" PRIu32 "s\": %s",
            exchange->host, exchange->port, TT_STR_ARG(path), call->timeout_ms / 1000, why);
        (void)tt_elide(tt_str_c(text), call->message, sizeof call->message);
    }
    if (exchange->tunnel != NULL) {
        tt_http_tunnel_close(exchange->tunnel);
    }
    if (exchange->is_resolving) {
        (void)uv_cancel((uv_req_t *)&exchange->resolve); /* the callback runs even if this fails */
    }
    tt_timer_close(&exchange->timer, timer_closed);
}

static void timed_out(struct tt_timer *timer)
{
    end(TT_CONTAINER_OF(timer, struct webhook_exchange, timer), TT_ETIMEOUT,
        "context deadline exceeded");
}

void webhook_exchange_cancel(struct webhook_exchange *exchange)
{
    /* The client may retry on another server. */
    end(exchange, TT_EBUSY, "the server is shutting down");
}

/* ---- HTTP ---- */

static size_t response_size_max(const struct tt_webhook_call *call)
{
    return call->is_conversion ? (size_t)TT_CONVERSION_RESPONSE_SIZE_MAX
                               : (size_t)TT_WEBHOOK_RESPONSE_SIZE_MAX;
}

static void on_body(void *ctx, struct tt_str bytes)
{
    struct webhook_exchange *exchange = ctx;
    if (exchange->is_ending) {
        return;
    }
    if (bytes.len > response_size_max(exchange->call) - exchange->body.len) {
        exchange->call->status = tt_http_response_status(exchange->response);
        end(exchange, TT_ETOOLARGE, "the response is too large");
    } else if (!exchange->config.reserve(exchange->config.ctx, bytes.len)) {
        /* A failure policy must not ignore this, because a tenant can cause it. */
        end(exchange, TT_EBUSY, "the namespace's concurrent responses exceed its share");
    } else {
        tt_buf_str(&exchange->body, bytes);
    }
}

static void on_response(struct webhook_exchange *exchange)
{
    struct tt_webhook_call *call = exchange->call;
    int status = call->status = tt_http_response_status(exchange->response);
    char *copy = tt_buf_ok(&exchange->body)
                     ? tt_arena_strndup(call->arena, exchange->body.ptr ? exchange->body.ptr : "",
                                        exchange->body.len)
                     : NULL;
    if (copy == NULL) {
        end(exchange, TT_ETOOLARGE, "the response is too large");
    } else if (status != HTTP_OK) {
        char text[128];
        (void)snprintf(text, sizeof text, "the %s responded with status %d",
                       is_get(call) ? "pod" : "webhook", status);
        end(exchange, TT_EPROTO, text);
    } else {
        call->response = tt_str(copy, exchange->body.len);
        end(exchange, TT_OK, NULL);
    }
}

static void read_response(struct webhook_exchange *exchange, struct tt_str bytes)
{
    enum tt_http_response_state state =
        bytes.len > 0 ? tt_http_response_read(exchange->response, &bytes) : TT_HTTP_RESPONSE_MORE;
    if (state == TT_HTTP_RESPONSE_DONE && !exchange->is_ending) {
        on_response(exchange);
    } else if (state != TT_HTTP_RESPONSE_MORE) {
        end(exchange, TT_EPROTO, "the webhook's response is not valid HTTP");
    }
}

static bool write_request(struct webhook_exchange *exchange)
{
    const struct tt_webhook_call *call = exchange->call;
    struct tt_buf *buf = &exchange->request;
    struct tt_str path = call->endpoint.path;
    if (is_get(call)) {
        tt_buf_printf(buf, "%s %s%.*s HTTP/1.1\r\nhost: %s:%u\r\nconnection: close\r\n",
                      call->endpoint.is_event ? "POST" : "GET",
                      path.len > 0 && path.ptr[0] == '/' ? "" : "/", TT_STR_ARG(path),
                      exchange->host, exchange->port);
        tt_buf_str(buf, call->endpoint.headers);
        tt_buf_c(buf, "\r\n");
        tt_buf_str(buf, call->endpoint.is_event ? call->body : TT_STR(""));
        return tt_buf_ok(buf);
    }
    tt_buf_printf(buf, "POST %s%.*s?timeout=%" PRIu32 "s HTTP/1.1\r\n",
                  path.len > 0 && path.ptr[0] == '/' ? "" : "/", TT_STR_ARG(path),
                  call->timeout_ms / 1000);
    tt_buf_printf(buf,
                  "host: %s:%u\r\ncontent-type: application/json\r\naccept: application/json\r\n"
                  "connection: close\r\ncontent-length: %zu\r\n\r\n",
                  exchange->host, exchange->port, call->body.len);
    tt_buf_str(buf, call->body);
    return tt_buf_ok(buf);
}

/* ---- TLS ---- */

static void send_more(struct webhook_exchange *exchange)
{
    while (exchange->out.len > 0 && !tt_http_tunnel_is_full(exchange->tunnel)) {
        struct tt_str chunk = tt_str_head(tt_buf_view(&exchange->out), CHUNK_MAX);
        if (tt_http_tunnel_write(exchange->tunnel, chunk) != TT_OK) {
            break; /* resumed by `writable` */
        }
        tt_buf_consume(&exchange->out, chunk.len);
    }
}

static void advance(struct webhook_exchange *exchange, struct tt_str received)
{
    if (exchange->call->endpoint.is_scrape) {
        tt_buf_str(&exchange->out, tt_buf_view(&exchange->request));
        tt_buf_reset(&exchange->request);
        send_more(exchange);
        read_response(exchange, received);
        return;
    }
    TT_AUTO_BUF struct tt_buf plaintext;
    struct tt_err err;
    tt_err_init(&err);
    tt_buf_init(&plaintext, OUT_MAX);
    int r = tt_tls_pipe_step(exchange->tls, received, &exchange->out, &plaintext, &err);
    send_more(exchange);
    if (r != TT_OK || !tt_buf_ok(&exchange->out) || !tt_buf_ok(&plaintext)) {
        end(exchange, TT_ETLS,
            r != TT_OK ? tt_err_cause(&err) : "the TLS buffer limit was exceeded");
    } else {
        read_response(exchange, tt_buf_view(&plaintext));
    }
}

static void tunnel_opened(void *ctx, const struct tt_http_header *headers, size_t header_count)
{
    (void)headers; /* nothing to negotiate */
    (void)header_count;
    struct webhook_exchange *exchange = ctx;
    if (!exchange->is_ending) {
        TT_CRASH_SCOPE(exchange->call->crash_context);
        advance(exchange, TT_STR_NONE);
    }
}

static void tunnel_data(void *ctx, struct tt_str bytes)
{
    struct webhook_exchange *exchange = ctx;
    TT_CRASH_SCOPE(exchange->call->crash_context);
    /* The limit on the body does not cover interim responses, chunk extensions or TLS records
     * without data, with which a pod could occupy the thread until the timeout. */
    exchange->call->received_size += bytes.len;
    if (exchange->call->received_size > 2 * response_size_max(exchange->call)) {
        end(exchange, TT_ETOOLARGE, "the response is too large");
    } else if (!exchange->is_ending) {
        advance(exchange, bytes);
    }
}

static void tunnel_writable(void *ctx)
{
    struct webhook_exchange *exchange = ctx;
    if (!exchange->is_ending) {
        send_more(exchange);
    }
}

static void tunnel_closed(void *ctx, const struct tt_err *err)
{
    struct webhook_exchange *exchange = ctx;
    TT_CRASH_SCOPE(exchange->call->crash_context);
    exchange->tunnel = NULL;
    if (!exchange->is_ending && err == NULL &&
        tt_http_response_end(exchange->response) == TT_HTTP_RESPONSE_DONE) {
        on_response(exchange);
    }
    end(exchange, TT_EUNAVAILABLE, err != NULL ? tt_err_cause(err) : "EOF");
    release(exchange);
}

/* ---- connecting ---- */

/* Rejects spaces and control characters, which could inject another request or header. */
static bool is_path(struct tt_str path)
{
    for (size_t i = 0; i < path.len; i++) {
        unsigned char c = (unsigned char)path.ptr[i];
        if (c <= ' ' || c == 0x7f) {
            return false;
        }
    }
    return true;
}

static void connect_to(struct webhook_exchange *exchange, struct tt_http_tunnel_config *config)
{
    struct tt_err err;
    tt_err_init(&err);
    config->loop = exchange->config.loop;
    config->events =
        (struct tt_http_tunnel_events){tunnel_opened, tunnel_data, tunnel_writable, tunnel_closed};
    config->ctx = exchange;
    config->limits_socket = true;
    int r = !is_path(exchange->call->endpoint.path)
                ? TT_FAIL(&err, TT_EINVALID, "the path contains spaces or control characters")
            : write_request(exchange) ? TT_OK
                                      : TT_FAIL(&err, TT_ETOOLARGE, "the request is too large");
    const struct tt_webhook_endpoint *endpoint = &exchange->call->endpoint;
    const struct tt_tls_pipe_config tls = {.request = tt_buf_view(&exchange->request),
                                           .server_name =
                                               endpoint->is_unverified ? NULL : exchange->host,
                                           .ca_pem = endpoint->ca_pem,
                                           .cert_pem = endpoint->cert_pem,
                                           .key_pem = endpoint->key_pem};
    r = r || exchange->call->endpoint.is_scrape ? r : tt_tls_pipe_new(&tls, &exchange->tls, &err);
    r = r ? r : tt_http_tunnel_open(config, &exchange->tunnel, &err);
    if (r == TT_OK) {
        exchange->open++;
    } else {
        end(exchange, r, tt_err_cause(&err));
    }
}

/* Calls tt_pod_port_find within the namespace's share of this thread, which also calls the
 * admission webhooks of all namespaces. The namespace's objects determine how long that takes. */
static int find_pod(struct tt_cpu_share *cpu, const struct tt_pod_port_query *query,
                    struct tt_pod_port *ret_port, struct tt_err *err)
{
    struct tt_cpu_step step = tt_cpu_share_begin(cpu, tt_cpu_account(query->ns));
    if (tt_cpu_share_wait_ms(cpu, step.account, 0, step.began_ms) > 0) {
        return TT_FAIL(err, TT_EUNAVAILABLE,
                       "the search for endpoints in namespace %.*s exceeded its share of the "
                       "server's CPU time; reduce the number or size of its Services",
                       TT_STR_ARG(query->ns));
    }
    int r = tt_pod_port_find(query, ret_port, err);
    tt_cpu_share_end(cpu, step);
    return r;
}

/* Connects through the agent of a node that runs one of the Service's pods. */
static void connect_to_service(struct webhook_exchange *exchange)
{
    const struct tt_webhooks_config *webhooks = exchange->config.webhooks;
    const struct tt_webhook_endpoint *place = &exchange->call->endpoint;
    struct tt_arena *arena = exchange->call->arena;
    char uri[TT_AGENT_HOST_SIZE];
    struct tt_pod_port target;
    struct tt_err err;
    tt_err_init(&err);
    const char *port = tt_arena_printf(arena, "%u", place->port);
    const struct tt_pod_port_query query = {.version = tt_store_version(webhooks->store),
                                            .arena = arena,
                                            .is_service = place->pod.len == 0,
                                            .ns = place->ns,
                                            .name =
                                                place->pod.len > 0 ? place->pod : place->service,
                                            .port = tt_str_c(port ? port : "0")};
    int r = find_pod(exchange->config.cpu, &query, &target, &err);
    r = r ? r : tt_agent_endpoint_identity(webhooks->cluster, &target.agent, uri, &err);
    tt_version_unref(query.version); /* the results are copies */
    if (r || webhooks->client_tls == NULL) {
        end(exchange, r ? r : TT_EUNAVAILABLE,
            r ? tt_err_cause(&err) : "this server has no client certificate for agents");
        return;
    }
    struct tt_http_tunnel_config config = {.tls = webhooks->client_tls,
                                           .host = target.agent.host,
                                           .port = target.agent.port,
                                           .server_name = uri,
                                           .method = "POST",
                                           .path = target.path,
                                           .upgrade = TT_STR("tcp")};
    connect_to(exchange, &config);
}

static void connect_to_address(struct webhook_exchange *exchange, const struct sockaddr *address)
{
    char numeric[HOST_SIZE];
    if (uv_ip_name(address, numeric, sizeof numeric) != 0 || tt_address_is_metadata(address)) {
        end(exchange, TT_EFORBIDDEN, "link-local and metadata addresses are not allowed");
        return;
    }
    struct tt_http_tunnel_config config = {
        .host = numeric, .port = exchange->port, .is_plain = true};
    connect_to(exchange, &config);
}

static void resolved(uv_getaddrinfo_t *resolve, int status, struct addrinfo *found)
{
    struct webhook_exchange *exchange = resolve->data;
    TT_CRASH_SCOPE(exchange->call->crash_context);
    exchange->is_resolving = false;
    if (status < 0) {
        end(exchange, TT_ENOTFOUND, uv_strerror(status));
    } else if (!exchange->is_ending) {
        struct sockaddr_storage address = {0};
        memcpy(&address, found->ai_addr, found->ai_addrlen);
        connect_to_address(exchange, (const struct sockaddr *)&address);
    }
    uv_freeaddrinfo(found);
    release(exchange);
}

static void connect_to_url(struct webhook_exchange *exchange)
{
    struct tt_webhook_endpoint *place = &exchange->call->endpoint;
    struct tt_str host = tt_egress_host(place->url); /* call exactly the host that is checked */
    const struct addrinfo hints = {.ai_socktype = SOCK_STREAM};
    struct sockaddr_storage address;
    place->path = tt_str_skip(place->url, sizeof "https://" - 1 + host.len);
    (void)snprintf(exchange->host, sizeof exchange->host, "%.*s", TT_STR_ARG(host));
    if (tt_egress_is_plain(place->url) || host.len >= sizeof exchange->host) {
        end(exchange, TT_EINVALID, "the URL must be https://HOST:PORT/PATH");
        return;
    }
    if (tt_str_find(host, ':') >= 0) {
        const char *text = tt_arena_strndup(exchange->call->arena, host.ptr, host.len);
        if (text == NULL || tt_host_port(text, exchange->host, sizeof exchange->host,
                                         &exchange->port, NULL) != TT_OK) {
            end(exchange, TT_EINVALID, "the URL must be https://HOST:PORT/PATH");
            return;
        }
    }
    if (!tt_egress_allows(place->url, exchange->config.webhooks->egress)) {
        end(exchange, TT_EFORBIDDEN,
            "the host is not allowed: add it to the server's --egress option");
        return;
    }
    if (tt_address_parse(exchange->host, exchange->port, &address)) {
        connect_to_address(exchange, (const struct sockaddr *)&address);
        return;
    }
    int r = uv_getaddrinfo(tt_loop_uv(exchange->config.loop), &exchange->resolve, resolved,
                           exchange->host, NULL, &hints);
    if (r < 0) {
        end(exchange, TT_ENOTFOUND, uv_strerror(r));
    } else {
        exchange->is_resolving = true;
        exchange->open++;
    }
}

struct webhook_exchange *webhook_exchange_start(const struct webhook_exchange_config *config)
{
    static const struct tt_http_response_events events = {.body = on_body};
    struct webhook_exchange *exchange = TT_NEW(struct webhook_exchange);
    struct tt_webhook_call *call = config->call;
    exchange->config = *config;
    exchange->call = call;
    exchange->open = 1;
    exchange->resolve.data = exchange;
    exchange->port = call->endpoint.port > 0 ? call->endpoint.port : PORT_DEFAULT;
    exchange->response = tt_http_response_new(&events, exchange, false);
    tt_buf_init(&exchange->request,
                HEAD_MAX + call->endpoint.path.len + call->endpoint.headers.len + call->body.len);
    tt_buf_init(&exchange->out, OUT_MAX);
    tt_buf_init(&exchange->body, response_size_max(call));
    tt_timer_init(&exchange->timer, config->loop, timed_out);
    tt_timer_start(&exchange->timer, call->timeout_ms, 0);
    bool is_url = call->endpoint.url.len > 0;
    if (call->endpoint.pod.len > 0) {
        (void)snprintf(exchange->host, sizeof exchange->host, "%.*s",
                       TT_STR_ARG(call->endpoint.pod));
        connect_to_service(exchange);
    } else if (!is_url) {
        (void)snprintf(exchange->host, sizeof exchange->host, "%.*s.%.*s.svc",
                       TT_STR_ARG(call->endpoint.service), TT_STR_ARG(call->endpoint.ns));
        connect_to_service(exchange);
    } else {
        connect_to_url(exchange);
    }
    return exchange;
}
