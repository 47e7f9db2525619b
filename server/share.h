/* What all clients of this server may hold together, and the share of each API thread in it.
 *
 * Connections are spread over the threads by the kernel, so each thread gets an equal part; what is
 * told here stays true however many there are. Descriptors come first: some are kept for the log,
 * the peers and the agents, and only the rest is given to clients.
 * Ownership: none. Thread: main, at the start. Errors: none; a low limit of the system is logged.
 */
#ifndef SERVER_SHARE_H
#define SERVER_SHARE_H

#include "lib/http/server.h"

/* Raises the limit of descriptors as far as it goes; returns what it is. */
uint64_t server_descriptors(void);
struct server_share {
    struct tt_http_limits http; /* 0 in what has no total */
    uint32_t tunnels_max;       /* connections to agents, for sessions and requests to pods */
};
/* Of one of `threads` API threads. */
struct server_share server_share(uint64_t descriptors, uint64_t threads);

#endif
