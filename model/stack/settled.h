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

void tt_settled_id(const struct tt_stack_id *stack, struct tt_buf *id); /* appends the row's ID */
/* Reports whether enough objects have changed to justify rewriting the row, and if so appends its
 * JSON. The Stack (`item`, `root`) must be settled in the world's version. */
bool tt_settled_renew(const struct tt_stack_world *world, const struct tt_item *item,
                      yyjson_val *root, struct tt_buf *json);

/* ---- for plans ---- */

struct tt_settled {
    uint64_t revision;          /* 0: unknown, and the other members are invalid */
    bool are_parameters_edited; /* since that revision */
    bool *is_edited;            /* by resource index: its spec has changed since */
    bool *is_stable;            /* by resource index: references to it are unchanged */
};
/* Initializes `settled` from the Stack's own change and its planned graph. */
void tt_settled_init(struct tt_settled *settled, struct tt_version *version,
                     const struct tt_stack_change *change, const struct tt_graph *graph);
/* tt_settled_find returns true if the resource is still settled, and sets *ret_change to
 * TT_STACK_UNCHANGED without `stored`. Call it in graph order, and pass each resource's change to
 * tt_settled_record. */
bool tt_settled_find(const struct tt_settled *settled, const struct tt_stack_world *world,
                     const struct tt_stack_resource *resource, struct tt_stack_change *ret_change);
void tt_settled_record(struct tt_settled *settled, const struct tt_graph *graph,
                       const struct tt_stack_change *change);

#endif
