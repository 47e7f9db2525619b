/* Sets of IPv4 addresses, as ranges: who a NetworkPolicy lets through.
 *
 * Ownership: memory of the pool's arena. Thread: one. Errors: none; what finds no room is left out,
 * which closes and never opens. */
#ifndef RECONCILER_CONTAINERS_NETWORK_ADDRESS_SET_H
#define RECONCILER_CONTAINERS_NETWORK_ADDRESS_SET_H

#include "base/cidr.h"
#include "base/mem.h"
#include "lib/json/json.h"

struct address_range {
    uint32_t first; /* the lowest address */
    uint32_t last;  /* the highest one, which belongs to it */
};
struct address_set {
    struct address_range *all; /* in any order until they are joined */
    size_t count;              /* of all */
    size_t size;               /* that all has room for */
};
struct address_pool {
    struct tt_arena *arena; /* borrowed */
    size_t left;            /* ranges that still find room, in all sets together */
    bool is_cut;            /* one found none */
};
void address_set_add(struct address_set *set, struct address_pool *pool,
                     struct address_range range);
/* An ipBlock: its cidr without what it excepts. One of IPv6 adds nothing: pods have none. NULL: no
 * block. */
void address_set_add_block(struct address_set *set, struct address_pool *pool, yyjson_val *block);
/* Puts them in order; none overlaps or touches another one then. */
void address_set_join(struct address_set *set);

#endif
