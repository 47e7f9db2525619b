/* Caches which resources of a Stack were ready and up to date in its last pass. The next pass
 * checks only those affected by later changes, so its cost is proportional to the changes.
 *
 * The cache holds observations, never decisions. It may be lost at any time (leader change,
 * restart, compaction); all resources are then checked again.
 *
 * Ownership: the controller owns its caches.
 * Thread: the reconciling thread.
 * Errors: none; uncertain entries are dropped. */
#ifndef RECONCILER_INFRASTRUCTURE_STACK_STACK_MEMORY_H
#define RECONCILER_INFRASTRUCTURE_STACK_STACK_MEMORY_H

#include "base/map.h"
#include "reconciler/infrastructure/stack/stack.h"

/* Creates an empty map from a Stack's key to its cache of ready resources. The caller owns the
 * map. */
struct tt_map *stack_caches_new(void);
/* Sets stack->is_cached, which marks the resources that were ready in the last pass and are
 * unchanged since. They can be skipped unless this pass writes one of their dependencies. Call it
 * after reading the Stack's graph. Leaves is_cached NULL if this Stack's generation was rolled back
 * or `caches` is full. */
void stack_load_cache(struct tt_map *caches, struct stack_pass *stack);

#endif
