/* Sets of IPv4 address ranges, used for the peers that a NetworkPolicy allows.
 *
 * Ownership: memory is in the pool's arena.
 * Thread: one.
 * Errors: none. Ranges beyond the limit are dropped, which only denies traffic (fails closed). */
#ifndef RECONCILER_CONTAINERS_NETWORK_ADDRESS_SET_H
#define RECONCILER_CONTAINERS_NETWORK_ADDRESS_SET_H

#include "base/cidr.h"
#include "base/mem.h"
#include "lib/json/json.h"

struct address_range {
    uint32_t first;
    uint32_t last; /* inclusive */
};
struct address_set {
    struct address_range *all; /* unordered until merged */
    size_t count;
    size_t size; /* capacity of `all` */
};
struct address_pool {
    struct tt_arena *arena; /* borrowed */
    size_t left;            /* remaining budget of ranges for all sets */
    bool is_truncated;      /* a range was dropped */
};
/* Appends a range of IPv4 addresses in host byte order, with first <= last, without merging it. If
 * the pool's budget or arena is exhausted, drops the range and sets pool->is_truncated. */
void address_set_add(struct address_set *set, struct address_pool *pool,
                     struct address_range range);
/* Adds the addresses of a NetworkPolicy ipBlock (its cidr minus its exceptions) to the set. A NULL
 * or IPv6 block adds nothing, because pods have no IPv6 addresses. Also adds nothing if an
 * exception cannot be parsed or stored. */
void address_set_add_block(struct address_set *set, struct address_pool *pool, yyjson_val *block);
/* Sorts the ranges and merges those that overlap or are adjacent. */
void address_set_merge(struct address_set *set);

#endif
