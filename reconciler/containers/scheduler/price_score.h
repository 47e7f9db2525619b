/* Makes the scheduler prefer cheaper nodes. The scores are computed when nodes or prices change, so
 * scheduling a pod costs one addition per node.
 *
 * Ownership: arguments are borrowed.
 * Thread: one.
 * Errors: none. */
#ifndef RECONCILER_CONTAINERS_SCHEDULER_PRICE_SCORE_H
#define RECONCILER_CONTAINERS_SCHEDULER_PRICE_SCORE_H

#include "model/cost/price.h"
#include "reconciler/containers/scheduler/cache.h"

/* Sets each node's price_score from its price per allocatable core, relative to the median node:
 * half the price scores like half an empty node. An unpriced node scores like the median. */
void price_score_update(struct sched_cache *cache, const struct tt_prices *prices, uint64_t now_ms);

#endif
