#include "reconciler/containers/network/address_set.h"

enum { FIRST_SIZE = 8 };

static bool grow(struct address_set *set, struct address_pool *pool)
{
    size_t size = set->size > 0 ? 2 * set->size : FIRST_SIZE;
    struct address_range *all = tt_arena_alloc(pool->arena, size * sizeof *all);
    if (all == NULL) {
        return false;
    }
    if (set->count > 0) {
        memcpy(all, set->all, set->count * sizeof *all);
    }
    set->all = all;
    set->size = size;
    return true;
}

void address_set_add(struct address_set *set, struct address_pool *pool, struct address_range range)
{
    TT_ASSERT(range.first <= range.last);
    if (pool->left == 0 || (set->count == set->size && !grow(set, pool))) {
        pool->is_truncated = true;
        return;
    }
    pool->left--;
    set->all[set->count++] = range;
}

static struct address_range range_of(struct tt_cidr cidr)
{
    return (struct address_range){cidr.first, cidr.first + (uint32_t)(tt_cidr_count(cidr) - 1)};
}

void address_set_add_block(struct address_set *set, struct address_pool *pool, yyjson_val *block)
{
    struct tt_cidr cidr;
    struct address_set excluded = {.count = 0};
    size_t i, n;
    yyjson_val *item;
    if (!tt_cidr_parse_network(tt_json_get_str(block, "cidr"), &cidr)) {
        return;
    }
    struct address_range whole = range_of(cidr);
    yyjson_arr_foreach(yyjson_obj_get(block, "except"), i, n, item)
    {
        size_t before = excluded.count;
        if (tt_cidr_parse_network(tt_json_str_of(item), &cidr)) {
            address_set_add(&excluded, pool, range_of(cidr));
        }
        if (excluded.count == before) {
            return; /* an exception is unknown: fail closed */
        }
    }
    address_set_merge(&excluded);
    uint64_t next = whole.first;
    for (i = 0; i < excluded.count && next <= whole.last; i++) {
        if (excluded.all[i].first > next) {
            address_set_add(set, pool,
                            (struct address_range){(uint32_t)next, excluded.all[i].first - 1});
        }
        next = (uint64_t)excluded.all[i].last + 1;
    }
    if (next <= whole.last) {
        address_set_add(set, pool, (struct address_range){(uint32_t)next, whole.last});
    }
}

static int by_first(const void *a, const void *b)
{
    uint32_t left = ((const struct address_range *)a)->first;
    uint32_t right = ((const struct address_range *)b)->first;
    return left < right ? -1 : left > right;
}

void address_set_merge(struct address_set *set)
{
    size_t count = 0;
    if (set->count == 0) {
        return;
    }
    qsort(set->all, set->count, sizeof *set->all, by_first);
    for (size_t i = 1; i < set->count; i++) {
        struct address_range *last = &set->all[count];
        if (set->all[i].first > (uint64_t)last->last + 1) {
            set->all[++count] = set->all[i];
        } else if (set->all[i].last > last->last) {
            last->last = set->all[i].last;
        }
    }
    set->count = count + 1;
}
