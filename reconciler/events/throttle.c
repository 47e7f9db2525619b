/* A reservation overdraws the bucket, and its turn comes when the refill has covered it. Later
 * reservations therefore get later turns, which serves the waiting Subscriptions round-robin
 * without a queue. A turn has tokens for many events, so that they share a commit. */
#include "reconciler/events/throttle.h"

#include "base/intmath.h"
#include "base/mem.h"

enum {
    CHARGED_HOPS_MAX = 8, /* the largest event then waits about five seconds */
    KIB_WEIGHT = 4,       /* other namespaces' writes wait for these bytes in the log */
    WORKFLOW_WEIGHT = 10,
};

struct throttle_bucket {
    struct tt_map *buckets; /* borrowed; contains it */
    struct tt_str ns;       /* borrowed from `buckets` */
    size_t user_count;
    uint64_t full_at; /* when it is full again, as monotonic ms times THROTTLE_TOKENS_PER_MS */
};

void throttle_init(struct throttle *throttle, struct tt_map *buckets, struct tt_str ns)
{
    struct throttle_bucket *bucket = tt_map_get(buckets, ns);
    if (bucket == NULL) {
        bucket = TT_NEW(struct throttle_bucket);
        int r = tt_map_set(buckets, ns, bucket, NULL);
        TT_ASSERT(r == TT_OK);
        bucket->buckets = buckets;
        bucket->ns = tt_map_key(buckets, ns);
    }
    bucket->user_count++;
    *throttle = (struct throttle){.bucket = bucket};
}

void throttle_fini(struct throttle *throttle)
{
    struct throttle_bucket *bucket = TT_TAKE(throttle->bucket);
    if (bucket == NULL) {
        return;
    }
    bucket->full_at -= throttle->reserved;
    if (--bucket->user_count == 0) {
        (void)tt_map_remove(bucket->buckets, bucket->ns); /* it exists */
    }
}

uint64_t throttle_cost(int64_t hops, size_t size, bool starts_workflow)
{
    uint64_t depth = hops > 0 ? tt_u64_min((uint64_t)hops, CHARGED_HOPS_MAX) : 0;
    uint64_t weight = 1 + size / 1024 * KIB_WEIGHT + (starts_workflow ? WORKFLOW_WEIGHT : 0);
    return depth * depth * depth * weight;
}

bool throttle_spend(struct throttle *throttle, uint64_t cost, uint64_t backlog, uint64_t now_ms)
{
    struct throttle_bucket *bucket = throttle->bucket;
    if (cost <= throttle->reserved) {
        throttle->reserved -= cost;
        return true;
    }
    uint64_t now = now_ms * THROTTLE_TOKENS_PER_MS;
    uint64_t full_at = tt_u64_max(bucket->full_at, now) - throttle->reserved;
    if (full_at + cost <= now + THROTTLE_BURST) {
        bucket->full_at = full_at + cost;
        throttle->reserved = 0;
        return true;
    }
    throttle->reserved = cost * tt_u64_max(tt_u64_min(backlog, THROTTLE_TURN / cost), 1);
    bucket->full_at = full_at + throttle->reserved;
    throttle->turn_ms = (bucket->full_at - THROTTLE_BURST) / THROTTLE_TOKENS_PER_MS + 1;
    return false;
}
