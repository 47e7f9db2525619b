/* Divides the server's resource limits for clients among its API threads.
 *
 * The kernel spreads connections over the threads, so each gets an equal share, and the totals hold
 * unless a share is raised to its minimum. File descriptors are reserved first for the log, the
 * peers and the agents; clients get the rest.
 *
 * Ownership: none.
 * Thread: the main thread, at startup.
 * Errors: none; a low descriptor limit is logged. */
#ifndef SERVER_SHARE_H
#define SERVER_SHARE_H

#include "lib/http/server.h"

/* Tries to raise the process's soft file descriptor limit to the hard limit, and returns the soft
 * limit then in effect. Logs a warning if it is too low for the maximum number of clients. */
uint64_t server_descriptors(void);
/* Returns the default number of API threads: one per core, as far as `memory` bytes can hold their
 * buffers, and at least one. */
uint64_t server_default_threads(uint64_t cores, uint64_t memory);
struct server_share {
    struct tt_http_limits http; /* limits without a server-wide total are 0 */
    uint32_t tunnels_max;       /* agent connections for sessions and pod requests */
};
/* Returns the connection, memory and tunnel limits of one API listener, given the process's file
 * descriptor limit `descriptors` and its `memory` in bytes. `threads` is the number of listeners
 * across all API threads and must be at least 1. Each limit has a minimum, however low
 * `descriptors` is. */
struct server_share server_share(uint64_t descriptors, uint64_t memory, uint64_t threads);

#endif
