/* Records the other namespaces in which each Stack has resources. Any client can set the Stack
 * annotation, so an object enqueues a Stack of another namespace only if it is in that scope.
 *
 * Ownership: copies keys and names.
 * Thread: the reconciling thread.
 * Errors: none; a Stack that does not fit notices changes at its next resync. */
#ifndef RECONCILER_INFRASTRUCTURE_STACK_STACK_SCOPE_H
#define RECONCILER_INFRASTRUCTURE_STACK_STACK_SCOPE_H

#include "base/map.h"
#include "reconciler/infrastructure/stack/stack.h"

/* Returns an empty map from a Stack's key to its set of namespaces. Free it with tt_map_free. */
struct tt_map *stack_scopes_new(void);
/* Updates the Stack's scope at the end of its pass. A pass that has not read the graph, such as
 * that of a deletion, keeps the previous scope. */
void stack_scope_update(struct tt_map *scopes, const struct stack_pass *stack);
/* Reports whether the Stack with `key` has resources in `ns`, which is "" for cluster-scoped ones
 * and is not the Stack's own namespace. */
bool stack_scope_includes(const struct tt_map *scopes, struct tt_str key, struct tt_str ns);

#endif
