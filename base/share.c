/* A tenant has an entry exactly while it holds a unit, so the limit also bounds the map. */
#include "base/share.h"

#include "base/map.h"
#include "base/mem.h"

struct tt_share_pool {
    struct tt_map *shares; /* owned; tenant to struct tt_share */
    size_t count;          /* units of all tenants */
    size_t limit;
};
struct tt_share {
    struct tt_share_pool *pool; /* borrowed */
    struct tt_str tenant;       /* borrowed from the map */
    size_t count;
};

struct tt_share_pool *tt_share_pool_new(size_t limit)
{
    struct tt_share_pool *pool = TT_NEW(struct tt_share_pool);
    pool->shares = tt_map_new(limit, tt_free);
    pool->limit = limit;
    return pool;
}

void tt_share_pool_free(struct tt_share_pool *pool)
{
    if (pool != NULL) {
        tt_map_free(pool->shares);
        tt_free(pool);
    }
}

size_t tt_share_pool_count(const struct tt_share_pool *pool)
{
    return pool->count;
}

static bool has_room(const struct tt_share_pool *pool, struct tt_str tenant, size_t count)
{
    const struct tt_share *share = tt_map_get(pool->shares, tenant);
    return tt_share_fits((share != NULL ? share->count : 0) + count, pool->count + count,
                         pool->limit);
}

bool tt_share_has_room(const struct tt_share_pool *pool, struct tt_str tenant)
{
    return has_room(pool, tenant, 1);
}

static struct tt_share *take(struct tt_share_pool *pool, struct tt_str tenant, size_t count)
{
    if (!has_room(pool, tenant, count)) {
        return NULL;
    }
    struct tt_share *share = tt_map_get(pool->shares, tenant);
    if (share == NULL) {
        share = TT_NEW(struct tt_share);
        int r = tt_map_set(pool->shares, tenant, share, NULL);
        TT_ASSERT(r == TT_OK); /* there are never more tenants than units */
        share->pool = pool;
        share->tenant = tt_map_key(pool->shares, tenant);
    }
    share->count += count;
    pool->count += count;
    return share;
}

struct tt_share *tt_share_take(struct tt_share_pool *pool, struct tt_str tenant)
{
    return take(pool, tenant, 1);
}

static void release(struct tt_share *share, size_t count)
{
    if (share == NULL) {
        return;
    }
    share->pool->count -= count;
    share->count -= count;
    if (share->count == 0) {
        (void)tt_map_remove(share->pool->shares, share->tenant); /* frees it */
    }
}

void tt_share_release(struct tt_share *share)
{
    release(share, 1);
}

size_t tt_share_count(const struct tt_share *share)
{
    return share->count;
}

bool tt_share_claim(struct tt_share_pool *pool, struct tt_str tenant, size_t count,
                    struct tt_share_claim *claim)
{
    struct tt_share *share = count > 0 ? claim->share : NULL;
    if (count <= claim->count) {
        release(claim->share, claim->count - count);
    } else if ((share = take(pool, tenant, count - claim->count)) == NULL) {
        return false;
    }
    *claim = (struct tt_share_claim){share, count};
    return true;
}

void tt_share_unclaim(struct tt_share_claim *claim)
{
    release(claim->share, claim->count);
    *claim = (struct tt_share_claim){.share = NULL};
}
