/* Opens a TCP connection to a server that an object specifies by address or name. Link-local and
 * metadata addresses are rejected, even after name resolution, so that objects cannot reach
 * host-local services.
 *
 * Ownership: the caller owns the socket, which must be initialized and unconnected and stay open
 * until `done` or tt_dial_cancel. The dial frees itself.
 * Thread: the loop's.
 * Errors: if tt_dial_start fails, nothing was started and `done` is not called. Later errors go to
 * `done`. */
#ifndef LIB_CURL_DIAL_H
#define LIB_CURL_DIAL_H

#include "base/loop.h"
#include "base/str.h"

/* Resolves the names that tenants choose. A lookup can block its thread for many seconds, so each
 * tenant has its own threads while it has lookups. */
struct tt_dial_resolver;
struct tt_dial_resolver *tt_dial_resolver_new(void);
/* Frees the resolver. Its lookups keep their loop alive, so call this after the loop has ended. */
void tt_dial_resolver_free(struct tt_dial_resolver *resolver);

struct tt_dial;
struct tt_dial_request {
    struct tt_str server; /* HOST, HOST:PORT, [V6]:PORT, or a bare IPv6 address; copied */
    uint16_t port;        /* default port; 0: `server` must include one */
    uv_tcp_t *socket;
    /* NULL: use libuv's threads, which the process shares with Raft peers and webhooks. Only an
     * administrator may choose such a name. */
    struct tt_dial_resolver *resolver;
    struct tt_str tenant; /* for `resolver`; copied */
    const char *networks; /* the allowed destinations (base/networks.h); copied; NULL: all */
    /* Called once, in a later turn, when the socket is connected or with the failure in `code` and
     * `err`. */
    void (*done)(void *ctx, int code, const struct tt_err *err);
    void *ctx; /* retained until done */
};
/* Starts connecting request->socket to request->server. Tries only the first address of a name.
 * Returns TT_EBUSY if there are too many lookups or no thread is available. */
int tt_dial_start(struct tt_loop *loop, const struct tt_dial_request *request,
                  struct tt_dial **ret_dial, struct tt_err *err) TT_MUST_USE;
/* Cancels a connection attempt whose `done` has not run, so that it never does. Do not use `dial`
 * afterwards; it frees itself. Close the socket to abort the attempt itself. */
void tt_dial_cancel(struct tt_dial *dial);

#endif
