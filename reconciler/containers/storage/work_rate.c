/* Stores each bucket as the monotonic time at which it is full again. */
#include "reconciler/containers/storage/work_rate.h"

#include "base/intmath.h"
#include "reconciler/engine/pass_capacity.h"

enum { BUCKETS_MAX = 1 << 16, BYTES_PER_SECOND = 32 << 20, BURST_MS = 2000, SUSPENSION_MS = 5000 };

struct tt_map *work_rate_new(void)
{
    return tt_map_new(BUCKETS_MAX, tt_free);
}

void work_rate_expire(struct tt_map *buckets, const struct tt_pass *pass)
{
    struct tt_str ns;
    void *full_ms;
    for (size_t i = 0; tt_map_next(buckets, &i, &ns, &full_ms);) {
        if (*(uint64_t *)full_ms <= pass->monotonic_ms) {
            (void)tt_map_remove(buckets, ns); /* present */
        }
    }
}

/* Drains the bucket of `ns`. Returns false if too many namespaces have charges. */
static bool drain(struct tt_map *buckets, const struct tt_pass *pass, struct tt_str ns,
                  uint64_t cost_ms)
{
    uint64_t *full_ms = tt_map_get(buckets, ns);
    if (full_ms == NULL) {
        full_ms = TT_NEW(uint64_t);
        if (tt_map_set(buckets, ns, full_ms, NULL) != TT_OK) {
            tt_free(full_ms);
            return false;
        }
    }
    *full_ms = tt_u64_max(*full_ms, pass->monotonic_ms) + cost_ms;
    return true;
}

void work_rate_charge(struct tt_map *buckets, const struct tt_pass *pass, struct tt_str ns,
                      uint64_t size)
{
    uint64_t cost_ms = size * 1000 / BYTES_PER_SECOND;
    if (cost_ms > 0 && tt_pass_has_tenants(pass, ns)) {
        (void)drain(buckets, pass, ns, cost_ms); /* see the header */
    }
}

void work_rate_suspend(struct tt_map *buckets, struct tt_pass *pass, struct tt_str ns)
{
    if (drain(buckets, pass, ns, BURST_MS + SUSPENSION_MS)) {
        tt_pass_requeue_after(pass, 1);
    }
}

bool work_rate_defer(const struct tt_map *buckets, struct tt_pass *pass, struct tt_str ns)
{
    const uint64_t *full_ms = tt_map_get(buckets, ns);
    if (full_ms == NULL || *full_ms <= pass->monotonic_ms + BURST_MS) {
        return false;
    }
    tt_pass_requeue_after(pass, *full_ms - pass->monotonic_ms);
    return true;
}
