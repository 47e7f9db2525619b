/* Reads the kernel's connection tracking table.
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

#endif
