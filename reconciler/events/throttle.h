/* Limits the rate at which a namespace delivers events that result from other deliveries, so that
 * an event loop cannot slow other namespaces (ADR 0470). Each namespace has a token bucket.
 *
 * Ownership: the Subscriptions of a namespace share its bucket, which the last of them removes.
 * Thread: the engine's loop. The caller passes the monotonic time.
 * Errors: none. */
#ifndef RECONCILER_EVENTS_THROTTLE_H
#define RECONCILER_EVENTS_THROTTLE_H

#include "base/map.h"

enum {
    THROTTLE_TOKENS_PER_MS = 100,
    THROTTLE_BURST = 2000 * THROTTLE_TOKENS_PER_MS, /* the size of a bucket */
    THROTTLE_TURN = 100 * THROTTLE_TOKENS_PER_MS,   /* the tokens that one turn reserves */
};

/* One Subscription's use of its namespace's bucket. */
struct throttle {
    struct throttle_bucket *bucket;
    uint64_t reserved; /* tokens that it has taken from the bucket and not spent */
    uint64_t turn_ms;  /* it waits until then; 0: it has never waited */
};

/* Connects `throttle` to the bucket of `ns` in `buckets`, a map that frees values with tt_free,
 * has room for another entry and outlives the throttle. */
void throttle_init(struct throttle *throttle, struct tt_map *buckets, struct tt_str ns);
/* Puts the unspent tokens back in the bucket and disconnects from it. The last user frees it. */
void throttle_fini(struct throttle *throttle);
/* Returns the tokens for the delivery of an event of `size` bytes that has made `hops` hops. The
 * result is 0 if `hops` is not positive. */
uint64_t throttle_cost(int64_t hops, size_t size, bool starts_workflow);
/* Spends `cost` tokens and returns true if they are available. Otherwise reserves tokens for up to
 * `backlog` events of that cost, sets throttle->turn_ms to the time at which they may be spent, and
 * returns false. Do not call it before throttle->turn_ms. */
bool throttle_spend(struct throttle *throttle, uint64_t cost, uint64_t backlog, uint64_t now_ms);

#endif
