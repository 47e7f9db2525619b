/* The agent's HTTPS server, through which the API servers access logs, sessions and metrics.
 *
 * Clients must present a certificate with the server role; all others get 403. Each service handles
 * the paths under its prefix and holds an exchange until it has responded or `cancelled` is called.
 *
 * Ownership: borrows the loop, the TLS context and the services.
 * Thread: the loop thread.
 * Errors: those of the listener. */
#ifndef AGENT_SERVER_PORT_H
#define AGENT_SERVER_PORT_H

#include "base/clock.h"
#include "lib/http/server.h"
#include "lib/http/uri.h"

enum { PORT_SERVICES_MAX = 12 };

struct port_service {
    const char *prefix; /* e.g. "/containerLogs/" */
    /* Handles a request. `path` is its split path, including the service's own segment. */
    void (*request)(void *ctx, struct tt_http_exchange *ex, const struct tt_uri_path *path);
    /* Called if the client disconnects before the response is complete; `ex` is then invalid. */
    void (*cancelled)(void *ctx, struct tt_http_exchange *ex);
    void (*drain)(void *ctx); /* on close: end all open-ended responses */
    void *ctx;
};
struct port;
struct port_config {
    struct tt_loop *loop;         /* borrowed */
    struct tt_tls_context *tls;   /* borrowed; a server context */
    const struct tt_clock *clock; /* borrowed; for certificate expiry */
    const char *host;             /* borrowed; listen address */
    uint16_t port;
    struct port_service services[PORT_SERVICES_MAX]; /* copied; a NULL prefix ends the list */
};
int port_new(const struct port_config *config, struct port **ret_port,
             struct tt_err *err) TT_MUST_USE;
/* Closes connections whose certificate has expired or was revoked. Call about once a second. */
void port_recheck(struct port *port);
/* Starts closing the agent's HTTPS server: calls each service's `drain` and gives requests up to
 * 500 ms to finish. Later frees the server and calls `closed`. The services must stay valid until
 * then. */
void port_close(struct port *port, void (*closed)(void *ctx), void *ctx);
/* Responds with the error's message and the HTTP status for its code. */
void port_respond_error(struct tt_http_exchange *ex, const struct tt_err *err);

#endif
