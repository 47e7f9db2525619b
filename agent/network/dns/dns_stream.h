/* Serves DNS over TCP (RFC 7766): length-prefixed messages, one response at a time. Queries for
 * external names are also forwarded over TCP.
 *
 * Ownership: the caller keeps the listener until the loop exits; connections free themselves.
 * Thread: the loop thread.
 * Errors: only from startup; a connection that fails is closed. */
#ifndef AGENT_NETWORK_DNS_DNS_STREAM_H
#define AGENT_NETWORK_DNS_DNS_STREAM_H

#include <netinet/in.h>

#include "agent/network/services.h"
#include "agent/network/throttle.h"
#include "base/loop.h"

struct dns_stream {
    const struct services *services; /* borrowed until close */
    struct throttle *throttle;       /* borrowed until close */
    /* Gets the upstream name server's address. Returns false if there is none. */
    bool (*upstream)(void *ctx, struct sockaddr_in *ret_address);
    void *ctx;
    /* Internal state: */
    struct tt_loop *loop; /* borrowed */
    uv_tcp_t listener;
    struct tt_list connections;
    size_t connection_count;
};
/* Starts listening on `address`. Set stream->services, throttle, upstream and ctx first. Call
 * dns_stream_close even if this function fails. */
int dns_stream_start(struct dns_stream *stream, struct tt_loop *loop,
                     const struct sockaddr_in *address, struct tt_err *err) TT_MUST_USE;
/* Starts closing all connections and the listener. Later calls `closed` with the listener's handle,
 * whose `data` is `stream`; keep `stream` valid until then. */
void dns_stream_close(struct dns_stream *stream, uv_close_cb closed);

#endif
