/* The cluster's prices (model/cost/price.h) for a controller.
 *
 * Ownership: a cache owns its prices. A zeroed cache is empty.
 * Thread: the controller's.
 * Errors: none. */
#ifndef RECONCILER_ENGINE_COST_PRICES_H
#define RECONCILER_ENGINE_COST_PRICES_H

#include "model/cost/price.h"
#include "store/version.h"

struct tt_price_cache {
    struct tt_prices *prices;
    uint64_t book_count, newest_revision; /* of the PriceBooks in `prices` */
};

/* Returns the prices in `version`, such as pass->version. Parses the PriceBooks only if they have
 * changed. The result is valid until the next call. */
const struct tt_prices *tt_price_cache_get(struct tt_price_cache *cache,
                                           struct tt_version *version);
void tt_price_cache_fini(struct tt_price_cache *cache);
#define TT_AUTO_PRICE_CACHE __attribute__((cleanup(tt_price_cache_fini)))

#endif
