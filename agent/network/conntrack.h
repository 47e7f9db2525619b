/* Reads and prunes the kernel's connection tracking table.
 *
 * Ownership: the caller owns the map.
 * Thread: a single thread that may block while the kernel lists the table.
 * Errors: the kernel's errno with the operation. */
#ifndef AGENT_NETWORK_CONNTRACK_H
#define AGENT_NETWORK_CONNTRACK_H

#include "base/map.h"

/* Adds to `addresses` each endpoint to which this node has translated a TCP connection that is
 * still open. A key is the four bytes of an IPv4 address in host byte order. */
int conntrack_open_endpoints(struct tt_map *addresses, struct tt_err *err) TT_MUST_USE;

/* A tracked UDP flow, in host byte order. */
struct conntrack_flow {
    uint32_t destination; /* as the client addressed it */
    uint32_t endpoint;    /* after translation */
    uint16_t port, endpoint_port;
};
/* Deletes each UDP flow for which `is_stale` returns true. */
int conntrack_delete_udp(bool (*is_stale)(void *ctx, const struct conntrack_flow *flow), void *ctx,
                         struct tt_err *err) TT_MUST_USE;

#endif
