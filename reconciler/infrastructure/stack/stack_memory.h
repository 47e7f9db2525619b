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

#include "reconciler/infrastructure/stack/stack.h"

/* Creates room for the caches of `count_max` Stacks, which is divided among namespaces
 * (base/share.h). */
struct stack_caches *stack_caches_new(size_t count_max);
void stack_caches_free(struct stack_caches *caches);
/* Removes the cache of the Stack with the queue key `key`, if it has one. */
void stack_drop_cache(struct stack_caches *caches, struct tt_str key);
/* Sets stack->is_cached, which marks the resources that were ready in the last pass and are
 * unchanged since. They can be skipped unless this pass writes one of their dependencies. Call it
 * after reading the Stack's graph. Leaves is_cached NULL if this Stack's generation was rolled back
 * or its namespace has used its share of `caches`. */
void stack_load_cache(struct stack_caches *caches, struct stack_pass *stack);

#endif
