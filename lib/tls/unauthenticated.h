/* Limits the total number of unauthenticated connections of a listener.
 *
 * A new connection is always admitted. At the limit, another one is evicted from the half that made
 * progress least recently. Eviction prefers a connection that has sent nothing, then one from the
 * network with the most connections, then the oldest. As a result, idle connections displace only
 * each other, a flood from one network barely affects other networks, and a client that starts
 * immediately has time to finish its handshake. Networks are counted instead of addresses because
 * an IPv6 client controls a whole /64.
 * Handshakes are also rate-limited to a few steps per millisecond. The rest wait in their sockets,
 * so that established connections are still served. For the same reason, the time for reading and
 * handling requests is limited in each iteration of the loop.
 *
 * Ownership: each connection embeds a struct tt_unauth_conn and removes it before being freed.
 * Thread: the loop's.
 * Errors: none. */
#ifndef LIB_TLS_UNAUTHENTICATED_H
#define LIB_TLS_UNAUTHENTICATED_H

#include "base/queue.h"

struct tt_unauth_set;
struct tt_unauth_conn {
    struct tt_list link;       /* in the set's list */
    struct tt_unauth_set *set; /* borrowed; NULL: not in a set */
    struct bucket *bucket;     /* its network's counter; valid while `set` is not NULL */
    bool has_sent_data;        /* handshake data has arrived */
};

struct tt_unauth_set *tt_unauth_set_new(uint32_t count_max);
/* Frees the set, which must be empty. */
void tt_unauth_set_free(struct tt_unauth_set *set);
uint32_t tt_unauth_set_count(const struct tt_unauth_set *set);
/* Adds a connection to the size-limited set of unauthenticated connections; `remote` is its address
 * and port as text. If the set is full, removes another connection and returns it for the caller to
 * close. Returns NULL otherwise. */
struct tt_unauth_conn *tt_unauth_set_add(struct tt_unauth_set *set, struct tt_unauth_conn *conn,
                                         const char *remote);
/* Removes a connection if the set has more than `count_max`, and returns it for the caller to
 * close. Returns NULL otherwise. */
struct tt_unauth_conn *tt_unauth_set_evict(struct tt_unauth_set *set, size_t count_max);
/* Records that an unauthenticated connection made progress (it opened or received a response),
 * which makes its eviction less likely. Does nothing if the connection is not in a set. */
void tt_unauth_conn_progress(struct tt_unauth_conn *conn);
/* Removes a connection that has authenticated or closed from the set of unauthenticated
 * connections, if it is in one. */
void tt_unauth_conn_remove(struct tt_unauth_conn *conn);
/* Rate-limits TLS handshakes: records that handshake data has arrived, and reports whether it may
 * be processed at `now_ms`, the loop's time. A set allows four such steps per millisecond. Always
 * returns true for a connection that is not in a set of unauthenticated connections. */
bool tt_unauth_conn_may_step(struct tt_unauth_conn *conn, uint64_t now_ms);
/* Reports whether the connection may read in the loop iteration whose time is `now_ms`: its network
 * has used less than 2 ms in it, and the set less than 10 ms. Always returns true for a connection
 * that is not in a set. */
bool tt_unauth_conn_may_read(const struct tt_unauth_conn *conn, uint64_t now_ms);
/* Records the duration of a read. Does nothing if the connection is not in a set. */
void tt_unauth_conn_charge(struct tt_unauth_conn *conn, uint64_t now_ms, uint64_t used_ns);

#endif
