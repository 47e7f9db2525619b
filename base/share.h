/* Divides a limit among tenants, usually namespaces, without knowing how many there are.
 *
 * A tenant may hold at most TT_SHARE_FACTOR times the amount that remains free. One tenant can thus
 * use three quarters of a limit, the next one three quarters of the rest, and so on. This is the
 * dynamic threshold by which network switches divide a buffer among their ports.
 *
 * Ownership: a struct tt_share belongs to its pool; release every unit before freeing the pool.
 * Thread: one per pool.
 * Errors: tt_share_take returns NULL at the limit. */
#ifndef BASE_SHARE_H
#define BASE_SHARE_H

#include "base/str.h"

enum { TT_SHARE_FACTOR = 3 };

/* Reports whether a tenant may hold `own` units while all tenants, including it, hold `total`:
 * `total` is within `limit`, and `own` is at most TT_SHARE_FACTOR times the remainder. Both amounts
 * include the requested units, so the last unit of `limit` is never granted. */
static inline bool tt_share_fits(uint64_t own, uint64_t total, uint64_t limit)
{
    return total <= limit && own <= TT_SHARE_FACTOR * (limit - total);
}

struct tt_share_pool; /* counts the units of each tenant */
struct tt_share;      /* the units of one tenant */

struct tt_share_pool *tt_share_pool_new(size_t limit);
void tt_share_pool_free(struct tt_share_pool *pool);
/* Returns the number of units that all tenants hold. */
size_t tt_share_pool_count(const struct tt_share_pool *pool);
/* Reports whether `tenant` may take one more unit from the pool, according to tt_share_fits. */
bool tt_share_has_room(const struct tt_share_pool *pool, struct tt_str tenant);
/* Takes one unit for `tenant`, or returns NULL if tt_share_fits does not allow it. Returns the same
 * share for all units that the tenant holds; call tt_share_release once per unit. */
struct tt_share *tt_share_take(struct tt_share_pool *pool, struct tt_str tenant) TT_MUST_USE;
/* Returns one unit to the pool, and frees `share` if that was its last unit. Accepts NULL. */
void tt_share_release(struct tt_share *share);
/* Returns the number of units that the share's tenant holds. */
size_t tt_share_count(const struct tt_share *share);

/* A varying number of units, such as the bytes of a cache. A zeroed claim holds none. */
struct tt_share_claim {
    struct tt_share *share;
    size_t count;
};
/* Makes the claim hold `count` units for `tenant`. Returns false, and keeps the previous units, if
 * tt_share_fits does not allow an increase. */
bool tt_share_claim(struct tt_share_pool *pool, struct tt_str tenant, size_t count,
                    struct tt_share_claim *claim) TT_MUST_USE;
/* Returns all units of the claim to their pool. */
void tt_share_unclaim(struct tt_share_claim *claim);

#endif
