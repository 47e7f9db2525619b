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

/* Reports whether a tenant may hold `own` units while all tenants, including it, hold `total`. Both
 * amounts include the units that the tenant is requesting. */
static inline bool tt_share_fits(uint64_t own, uint64_t total, uint64_t limit)
{
    return total <= limit && own <= TT_SHARE_FACTOR * (limit - total);
}

struct tt_share_pool; /* counts the units of each tenant */
struct tt_share;      /* the units of one tenant */

struct tt_share_pool *tt_share_pool_new(size_t limit);
void tt_share_pool_free(struct tt_share_pool *pool);
/* Reports whether tt_share_take would succeed. */
bool tt_share_has_room(const struct tt_share_pool *pool, struct tt_str tenant);
/* Takes one unit and returns the tenant's share, or NULL if the tenant may hold no more. */
struct tt_share *tt_share_take(struct tt_share_pool *pool, struct tt_str tenant) TT_MUST_USE;
/* Returns one unit to the pool, and frees `share` if that was its last unit. Accepts NULL. */
void tt_share_release(struct tt_share *share);

#endif
