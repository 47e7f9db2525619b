/* Expands a Stack into the objects that it would create, for a Placement with spec.expandStacks.
 * The expansion is a pure function of the Stack's spec and reads no other object.
 *
 * Ownership: results are allocated in the input's arena and document.
 * Thread: the arena's.
 * Errors: TT_EBADREQUEST names the resource that cannot be expanded; TT_ETOOLARGE. */
#ifndef RECONCILER_SITES_EXPAND_STACK_H
#define RECONCILER_SITES_EXPAND_STACK_H

#include "reconciler/sites/placement_decide.h"

/* One object of a Stack or of a nested Stack. */
struct expanded {
    const struct tt_kind *kind;
    const char *type;                   /* its tt_placed_type */
    yyjson_val *source;                 /* after interpolation */
    yyjson_mut_val *manifest;           /* for the sites */
    yyjson_val *ignored;                /* its ignoreChanges; may be NULL */
    const struct placement_need *needs; /* positions in the list; all are before this object */
    const struct expanded *next;        /* NULL: the last */
};
struct expansion {
    yyjson_mut_val *stack;        /* the expanded manifest */
    const struct expanded *first; /* in dependency order; NULL: the Stack is empty */
};
/* Expands the manifest `stack`, including nested Stacks, and adds the cost of its expressions to
 * *work. Fails if an object is outside the Stack's namespace or is specific to one cluster
 * (tt_placed_is_local), if a value is known only after apply, or if Stacks are nested too
 * deeply. */
int expand_stack(const struct placement_input *input, yyjson_mut_val *stack, size_t *work,
                 struct expansion *ret_expansion, struct tt_err *err) TT_MUST_USE;

#endif
