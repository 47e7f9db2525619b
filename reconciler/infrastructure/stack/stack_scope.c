/* A new leader reconciles every Stack, which rebuilds the scopes. A pass records its scope before
 * its writes commit, so the changes of the objects that it creates enqueue the Stack. */
#include "reconciler/infrastructure/stack/stack_scope.h"

enum { SCOPES_MAX = 1 << 22 };

static void free_scope(void *scope)
{
    tt_map_free(scope);
}

/* Returns the member of a scope for `ns`. No namespace is named "/". */
static struct tt_str member_of(struct tt_str ns)
{
    return ns.len > 0 ? ns : TT_STR("/");
}

struct tt_map *stack_scopes_new(void)
{
    return tt_map_new(SCOPES_MAX, free_scope);
}

void stack_scope_update(struct tt_map *scopes, const struct stack_pass *stack)
{
    const struct tt_graph *graph = &stack->graph;
    struct tt_map *scope = NULL;
    if (stack->view.item != NULL && graph->resource_count == 0) {
        return;
    }
    for (uint32_t i = 0; i < graph->resource_count; i++) {
        struct tt_str ns = graph->resources[i].ref.ns;
        if (!tt_str_eq(ns, stack->id.ns)) {
            scope = scope != NULL ? scope : tt_map_new(graph->resource_count, NULL);
            TT_IGNORE(tt_map_set(scope, member_of(ns), scope, NULL)); /* all resources fit */
        }
    }
    if (scope == NULL) {
        (void)tt_map_remove(scopes, stack->key); /* may be absent */
    } else if (tt_map_set(scopes, stack->key, scope, NULL) != TT_OK) {
        tt_map_free(scope);
    }
}

bool stack_scope_includes(const struct tt_map *scopes, struct tt_str key, struct tt_str ns)
{
    const struct tt_map *scope = tt_map_get(scopes, key);
    return scope != NULL && tt_map_get(scope, member_of(ns)) != NULL;
}
