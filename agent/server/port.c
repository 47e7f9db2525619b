/* Paths are compared without decoding: only API servers send them, and they escape only what they
 * must. */
#include "agent/server/port.h"

#include "lib/tls/context.h"

enum {
    CONNECTIONS_MAX = 512, /* each session uses one */
    UNAUTHENTICATED_MAX = 256,
    BODY_SIZE_MAX = 1024, /* no request has a body */
    DRAIN_MS = 500,
    BACKLOG_MAX = 256 << 10, /* unsent bytes per stream */
    /* A server relays for all tenants, so their unread streams must not reach its limit. */
    RESPONSE_BYTES_MAX = 512 << 20,
};

struct port {
    struct port_config config;   /* copy; its pointers are borrowed */
    struct tt_http_server *http; /* owned */
    void (*closed)(void *ctx);
    void *closed_ctx;
};

static const struct port_service *find_service(const struct port *port,
                                               const struct tt_http_exchange *ex)
{
    const struct port_service *services = port->config.services;
    for (size_t i = 0; i < PORT_SERVICES_MAX && services[i].prefix != NULL; i++) {
        if (tt_str_starts(tt_http_request(ex)->path, tt_str_c(services[i].prefix))) {
            return &services[i];
        }
    }
    return NULL;
}

void port_respond_error(struct tt_http_exchange *ex, const struct tt_err *err)
{
    tt_http_respond_text(ex, tt_err_http_status(err->code), "text/plain",
                         tt_str_c(tt_err_cause(err)));
}

static int check(const struct tt_http_exchange *ex, const struct port_service *service,
                 struct tt_err *err)
{
    const struct tt_peer_identity *peer = tt_http_peer(ex);
    if (peer == NULL || peer->role != TT_IDENTITY_SERVER) {
        return TT_FAIL(err, TT_EFORBIDDEN, "only the cluster's servers may access this port");
    }
    return service != NULL ? TT_OK : TT_FAIL(err, TT_ENOTFOUND, "not found");
}

static void on_request(void *ctx, struct tt_http_exchange *ex)
{
    const struct port_service *service = find_service(ctx, ex);
    struct tt_uri_path path;
    struct tt_err err;
    tt_err_init(&err);
    int r = check(ex, service, &err);
    if (r == TT_OK) {
        r = tt_uri_path_split(tt_http_request(ex)->path, tt_http_arena(ex), &path, &err);
    }
    if (r != TT_OK) {
        port_respond_error(ex, &err);
        return;
    }
    service->request(service->ctx, ex, &path);
}

static void on_cancelled(void *ctx, struct tt_http_exchange *ex)
{
    const struct port_service *service = find_service(ctx, ex);
    TT_ASSERT(service != NULL); /* unrouted requests complete immediately */
    service->cancelled(service->ctx, ex);
}

int port_new(const struct port_config *config, struct port **ret_port, struct tt_err *err)
{
    struct port *port = TT_NEW(struct port);
    port->config = *config;
    const struct tt_http_server_config http = {
        .loop = config->loop,
        .tls = config->tls,
        .host = config->host,
        .port = config->port,
        /* The only clients are the cluster's servers, which send no bodies. */
        .limits = {.connections_max = CONNECTIONS_MAX,
                   .connections_per_client_max = CONNECTIONS_MAX,
                   .unauth_max = UNAUTHENTICATED_MAX,
                   .is_relay = true,
                   .body_size_max = BODY_SIZE_MAX,
                   .response_backlog_max = BACKLOG_MAX,
                   .response_bytes_per_client_max = RESPONSE_BYTES_MAX},
        .handler = {.request = on_request, .cancelled = on_cancelled, .ctx = port}};
    int r = tt_http_server_new(&http, &port->http, err);
    if (r != TT_OK) {
        tt_free(port);
        return TT_WRAP(err, r, "--listen %s:%u", config->host, config->port);
    }
    *ret_port = port;
    return TT_OK;
}

static bool is_revoked(void *ctx, const struct tt_peer_identity *peer)
{
    return tt_tls_context_is_revoked(ctx, peer);
}

void port_recheck(struct port *port)
{
    tt_http_server_cut(port->http, is_revoked, port->config.tls);
    tt_http_server_expire(port->http, tt_clock_wall_ms(port->config.clock));
}

static void http_closed(void *ctx)
{
    struct port *port = ctx;
    void (*closed)(void *) = port->closed;
    void *closed_ctx = port->closed_ctx;
    tt_http_server_free(port->http);
    tt_free(port);
    closed(closed_ctx);
}

void port_close(struct port *port, void (*closed)(void *ctx), void *ctx)
{
    const struct port_service *services = port->config.services;
    port->closed = closed;
    port->closed_ctx = ctx;
    for (size_t i = 0; i < PORT_SERVICES_MAX && services[i].prefix != NULL; i++) {
        services[i].drain(services[i].ctx);
    }
    tt_http_server_stop(port->http, DRAIN_MS, http_closed, port);
}
