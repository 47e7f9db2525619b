/* Which resources of a Stack were ready and as wanted when its last pass looked: the next one looks
 * only at those that something has happened to since, so that a pass costs what has changed.
 *
 * It is a cache of what was seen, never of what was decided. It may be lost at any time (another
 * leader, a restart, history that is gone): then all resources are looked at again.
 * Ownership: the memories of a controller are its own. Thread: the plan's. Errors: none; what is in
 * doubt is forgotten. */
#ifndef RECONCILER_INFRASTRUCTURE_STACK_STACK_MEMORY_H
#define RECONCILER_INFRASTRUCTURE_STACK_STACK_MEMORY_H

#include "base/map.h"
#include "reconciler/infrastructure/stack/stack.h"

struct tt_map *stack_memories_new(void); /* by the key of the Stack; the caller's */
/* Sets plan->is_known, once the graph is read: what is true there need not be looked at, as long as
 * nothing that it needs is written in this very pass. */
void stack_recall(struct tt_map *memories, struct stack_pass *plan);

#endif
