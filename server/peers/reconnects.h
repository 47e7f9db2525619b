/* Counts this server's recent connections to its peers. A clone of a server displaces the
 * original's connections, so both reconnect continuously while each of them appears reachable.
 *
 * Ownership: embedded in the server; initially zero.
 * Thread: the main loop; server_reconnects_write_metrics on any thread.
 * Errors: none. */
#ifndef SERVER_PEERS_RECONNECTS_H
#define SERVER_PEERS_RECONNECTS_H

#include "raft/replica.h"

struct server_reconnects {
    unsigned ticks;
    uint64_t total;          /* at the start of the current interval */
    _Atomic uint64_t recent; /* in the previous interval */
};
/* Completes the current interval if it is due. Call it about once a second. */
void server_reconnects_tick(struct server_reconnects *reconnects, struct tt_replica *replica);
void server_reconnects_write_metrics(const struct server_reconnects *reconnects,
                                     struct tt_buf *buf);

#endif
