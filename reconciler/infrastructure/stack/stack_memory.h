/* Caches which resources of a Stack were ready and up to date in its last pass. The next pass
 * checks only those affected by later changes, so its cost is proportional to the changes.
 *
 * It also holds the states of resources that are not ready and have large objects, because each
 * poll would compare or admit those again. Such a state can depend on more than the object, for
 * example on a quota, so the passes take turns to check these resources.
 *
 * The cache holds observations, never decisions. It may be lost at any time (leader change,
 * restart); all resources are then checked again.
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
 * after reading the Stack's graph. Leaves is_cached NULL if the Stack's namespace has used its
 * share of `caches`. */
void stack_load_cache(struct stack_caches *caches, struct stack_pass *stack);
/* Reports whether the cache can detect every change of the resource's inputs. It cannot for an
 * external reference to a missing object or to one of the Stack, or for the claims that a rollback
 * reads. Caching such a resource would also count as progress in every pass (ADR 0915). */
bool stack_is_tracked(const struct stack_pass *stack, const struct tt_stack_resource *resource);
/* Reports whether no dependency is written in this pass or about to be, so that references resolve
 * to stored values. */
bool stack_has_stored_needs(const struct stack_pass *stack,
                            const struct tt_stack_resource *resource);
/* Removes the cached state of the resource with the index `at`. If `is_cacheable`, caches its
 * current state instead, unless it is ready or deferred or its object is small. */
void stack_cache_state(struct stack_pass *stack, uint32_t at, bool is_cacheable);
/* Sets the state of the resource at `position` in dependency order from the cache. Returns false if
 * the resource must be checked: it has no cached state for its blocker, or this is its turn. */
bool stack_load_state(struct stack_pass *stack, uint32_t position);
/* Passes the turn to the next resources with cached states. Call it after all were applied. */
void stack_advance_rechecks(struct stack_pass *stack);

#endif
