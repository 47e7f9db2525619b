/* Rediscovers the cluster's members through the --join addresses when this server has no leader.
 *
 * A server accepts messages only from members, and learns of new members only from those that it
 * knows. Without rediscovery, a server would wait forever if it restarted before its log named the
 * members, or if it was down while all of them were replaced.
 *
 * Ownership: embedded in the server; borrows options, pool and replica.
 * Thread: the main loop; the request runs on the pool.
 * Errors: logged; the request is retried with backoff. */
#ifndef SERVER_INTRODUCE_H
#define SERVER_INTRODUCE_H

#include "base/work.h"
#include "raft/replica.h"
#include "server/join.h"

struct server_introduction {
    struct tt_work work;                  /* on the pool while `is_running` */
    const struct server_options *options; /* borrowed */
    struct tt_pool *pool;                 /* borrowed */
    struct tt_replica *replica;           /* borrowed */
    struct join_response response;        /* last response; member_count is 0 on failure */
    uint64_t due_ms;                      /* monotonic; next request; 0 while there is a leader */
    uint64_t wait_ms;                     /* current backoff */
    bool is_running;                      /* the request is on the pool */
};
void server_introduction_init(struct server_introduction *introduction,
                              const struct server_options *options, struct tt_pool *pool,
                              struct tt_replica *replica, struct tt_mailbox *reply);
/* Starts a background request for the member list to the --join addresses if this server has had no
 * leader for 3 s; later calls repeat it with backoff. The replica receives the list only if its
 * cluster ID and this server's member ID match. Does nothing without --join or if this server was
 * removed. Call it about once a second; `now_ms` is monotonic time. */
void server_introduction_tick(struct server_introduction *introduction,
                              const struct tt_cluster_status *status, uint64_t now_ms);

#endif
