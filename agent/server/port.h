/* The agent's own port, where the API servers ask for what only the node has: logs, sessions.
 *
 * HTTPS with client certificates; only the role server may ask, everybody else gets 403. Each
 * service answers the paths below its own; it sees an exchange until it has answered, or until
 * `cancelled`. Ownership: keeps loop, tls and services. Thread: that of the loop. Errors: those of
 * the listener. */
#ifndef AGENT_SERVER_PORT_H
#define AGENT_SERVER_PORT_H

#include "base/clock.h"
#include "lib/http/server.h"
#include "lib/http/uri.h"

enum { PORT_SERVICES_MAX = 8 };

struct port_service {
    const char *below; /* "/containerLogs/" */
    /* path: that of ex, whose first segment is the service's. */
    void (*request)(void *ctx, struct tt_http_exchange *ex, const struct tt_uri_path *path);
    /* The client went away before the answer ended: ex is gone. */
    void (*cancelled)(void *ctx, struct tt_http_exchange *ex);
    void (*drain)(void *ctx); /* the port closes: end what would not end by itself */
    void *ctx;                /* of the three */
};
struct port;
struct port_config {
    struct tt_loop *loop;                            /* keeps */
    struct tt_tls_context *tls;                      /* keeps; a server context */
    const struct tt_clock *clock;                    /* keeps; wall time: certificates end */
    const char *host;                                /* keeps; address to listen on */
    uint16_t port;                                   /* TCP, to listen on */
    struct port_service services[PORT_SERVICES_MAX]; /* copied; below NULL: no more */
};
int port_new(const struct port_config *config, struct port **ret_port,
             struct tt_err *err) TT_MUST_USE;
/* Cuts connections whose certificate has ended or was revoked. Call about every second. */
void port_recheck(struct port *port);
/* The services live until `closed`, which is the last call; frees itself. */
void port_close(struct port *port, void (*closed)(void *ctx), void *ctx);
/* A refusal in the words of the error, under the status of its code. */
void port_refuse(struct tt_http_exchange *ex, const struct tt_err *err);

#endif
