/* Whom to hear when this server knows nobody any more: it asks the addresses of --join for the
 * members, as it did when it joined.
 *
 * A server hears members only, and learns of new ones from those it knows. One that restarts before
 * its log says who they are, or was away until all of them were replaced, would wait for ever.
 * Ownership: embedded in the server; keeps options, pool and replica. Thread: the main loop; the
 * question itself on the pool. Errors: logged; it is asked again, less and less often. */
#ifndef SERVER_INTRODUCE_H
#define SERVER_INTRODUCE_H

#include "base/work.h"
#include "raft/replica.h"
#include "server/join.h"

struct server_introduction {
    struct tt_work work;                  /* on the pool while `out` */
    const struct server_options *options; /* keeps */
    struct tt_pool *pool;                 /* keeps */
    struct tt_replica *replica;           /* keeps */
    struct join_answer answer;            /* of the last question; member_count 0: it failed */
    uint64_t due_ms;  /* monotonic: when to ask; 0: there is a leader, or was a moment ago */
    uint64_t wait_ms; /* until the question after that */
    bool out;         /* the question is on the pool */
};
void server_introduction_init(struct server_introduction *introduction,
                              const struct server_options *options, struct tt_pool *pool,
                              struct tt_replica *replica, struct tt_mailbox *reply);
/* Once a second or so: asks when there has been no leader for some seconds. */
void server_introduction_look(struct server_introduction *introduction,
                              const struct tt_cluster_status *status, uint64_t now_ms);

#endif
