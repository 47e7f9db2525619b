/* Tracks the proposals that a follower has forwarded to a leader and whose outcome is unknown. The
 * module is pure, so that its one critical decision can be read and tested in isolation.
 * An attempt is bound to a term: only that term's leader may append it, once, and only during that
 * term. Terms in a log never decrease. So when a member applies an entry with a term above T, it
 * knows the outcome of every attempt of term T: the attempt was either applied earlier or will
 * never commit (docs/adr/0025). No clock is involved. The only exception is an attempt that may be
 * inside an installed snapshot, whose outcome stays unknown.
 *
 * Ownership: attempts are embedded in the caller's objects, which must not move until the attempt
 * is removed.
 * Thread: core.
 * Errors: none. */
#ifndef RAFT_NODE_FORWARDED_H
#define RAFT_NODE_FORWARDED_H

#include "base/mem.h"
#include "base/queue.h"

enum { FORWARDED_BUCKETS = 4096 }; /* a power of two; request IDs are sequential */

struct attempt {
    struct tt_list link;  /* in send order, which is also term order */
    struct attempt *next; /* hash chain */
    uint64_t request;     /* unique, even across restarts */
    uint64_t term;        /* term of the addressed leader */
    bool hidden;          /* its entry may be covered by an installed snapshot */
};

struct forwarded {
    struct tt_list attempts;                    /* in send order; terms never decrease */
    struct attempt *buckets[FORWARDED_BUCKETS]; /* by request */
};

void forwarded_init(struct forwarded *forwarded);
/* Starts tracking `attempt`, a proposal that was forwarded to the leader of `term` under the ID
 * `request`. `term` must not decrease between calls. */
void forwarded_add(struct forwarded *forwarded, struct attempt *attempt, uint64_t request,
                   uint64_t term);
/* Stops tracking the proposal that was forwarded to the leader under the ID `request`, and returns
 * it. Returns NULL if there is none. */
struct attempt *forwarded_take(struct forwarded *forwarded, uint64_t request);
/* Removes and returns the oldest proposal that was forwarded to a leader of a term below `term`, or
 * NULL if there is none. Call it before applying a committed entry of `term`. The proposal can
 * never commit, unless it is `hidden` (possibly inside an installed snapshot), in which case its
 * outcome is unknown. */
struct attempt *forwarded_settled(struct forwarded *forwarded, uint64_t term);
/* Marks the proposals forwarded in terms up to `term` as `hidden`: they may be inside the snapshot
 * that was just installed, whose last entry has that term, so their outcome is unknown. */
void forwarded_hide(struct forwarded *forwarded, uint64_t term);

#endif
