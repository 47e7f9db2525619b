/* Records the revision at which a Stack was last settled: all resources matched one generation of
 * its spec, and nothing remained to prune. The row is t/stack-settled/<namespace>.<stack>.
 *
 * A resource is still settled if neither it nor its dependencies have changed since that revision.
 * Plans skip such resources, so their cost is proportional to the changes. If the row is missing or
 * belongs to another spec or Stack, all resources are checked.
 *
 * Ownership: allocated in the arena.
 * Thread: the arena's.
 * Errors: none; if uncertain, nothing counts as settled. */
#ifndef MODEL_STACK_SETTLED_H
#define MODEL_STACK_SETTLED_H

#include "model/stack/change.h"

#define TT_SETTLED_TABLE "stack-settled"

/* ---- for the Stack controller ---- */

/* Appends "<namespace>.<stack>" to `id`: the ID, within TT_SETTLED_TABLE, of the row that holds the
 * revision at which the Stack was last fully reconciled. */
void tt_settled_id(const struct tt_stack_id *stack, struct tt_buf *id);
/* Reports whether the Stack's row in TT_SETTLED_TABLE should be rewritten, and if so appends the
 * new row to `json` for the caller to store. That is when at least 32 of its objects, and at least
 * one eighth of them, changed after the recorded revision (all, if there is no valid row). The
 * Stack (`item`, `root`) must be fully reconciled in the store snapshot world->version. */
bool tt_settled_renew(const struct tt_stack_world *world, const struct tt_item *item,
                      yyjson_val *root, struct tt_buf *json);

/* ---- for plans ---- */

struct tt_settled {
    uint64_t revision;          /* 0: unknown, and the other members are invalid */
    bool are_parameters_edited; /* since that revision */
    bool *is_edited;            /* by resource index: its spec has changed since */
    bool *is_stable;            /* by resource index: references to it are unchanged */
};
/* Initializes `settled`, which lets a plan skip unchanged resources, with the revision at which the
 * Stack was last fully reconciled and the resources edited since. `change` is the change to the
 * Stack object itself, and `graph` its planned graph. Nothing can be skipped (revision 0) unless
 * the Stack has a valid row and `change` is UNCHANGED or an UPDATE that omits the unchanged
 * resources (is_trimmed). */
void tt_settled_init(struct tt_settled *settled, struct tt_version *version,
                     const struct tt_stack_change *change, const struct tt_graph *graph);
/* Reports whether a plan can skip the resource because its spec, its stored object, its
 * dependencies and, if it uses any, the parameters are unchanged since the Stack was last fully
 * reconciled. Nested Stacks and resources with external references are never skipped. If it can,
 * sets *ret_change to TT_STACK_UNCHANGED without `stored`. Call it in dependency order, and pass
 * each resource's change to tt_settled_record. */
bool tt_settled_find(const struct tt_settled *settled, const struct tt_stack_world *world,
                     const struct tt_stack_resource *resource, struct tt_stack_change *ret_change);
/* Records whether tt_settled_find may skip the dependents of the resource of a planned `change`:
 * only if the change is UNCHANGED, the resource is not a nested Stack, and neither its spec nor its
 * stored object has changed since settled->revision. */
void tt_settled_record(struct tt_settled *settled, const struct tt_graph *graph,
                       const struct tt_stack_change *change);

#endif
