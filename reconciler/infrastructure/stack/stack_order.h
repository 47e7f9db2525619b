/* Orders the deletions that precede replacements across a Stack and its nested Stacks.
 *
 * The order follows the dependencies that the inventories record, not those of the new spec: the
 * existing objects still use the references that an edit removes or reverses.
 *
 * Ownership: allocated in the pass's arena.
 * Thread: the reconciling thread.
 * Errors: see pass.h. */
#ifndef RECONCILER_INFRASTRUCTURE_STACK_STACK_ORDER_H
#define RECONCILER_INFRASTRUCTURE_STACK_STACK_ORDER_H

#include "reconciler/infrastructure/stack/stack.h"

struct stack_plan_item {
    const struct tt_item *deleted; /* its object, if that is deleted first; otherwise NULL */
    struct stack_plan *nested;     /* NULL unless it is a Stack that was planned */
};
/* The planned replacements of one Stack. */
struct stack_plan {
    struct tt_stack_id id;
    struct tt_graph graph;          /* of the new spec */
    yyjson_val *root;               /* a nested Stack as planned, or NULL */
    yyjson_mut_val *decisions;      /* by resource name */
    bool is_held;                   /* it or a nested Stack has a deletion or a forced decision */
    bool has_nested;                /* some item is `nested` */
    struct stack_plan_item items[]; /* by resource index */
};

/* Appends to the array `deletions` (see stack_tear_down) the objects of `plan` and its nested plans
 * that are deleted first, and the removed resources that depend on them. Sets is_held in the plans
 * that contain any. Appends nothing if stack_up.c can order the deletions, because they involve no
 * nested Stack. Resets the world's arena. */
int stack_order_deletions(struct stack_pass *stack, struct stack_plan *plan, yyjson_mut_doc *doc,
                          yyjson_mut_val *deletions, struct tt_err *err) TT_MUST_USE;
/* Holds the Stacks below `plan` that have is_held, and records their decisions (stack_hold). Sets
 * *ret_written if a row has changed. Returns TT_EBUSY if the pass is full. */
int stack_hold_nested(struct stack_pass *stack, const struct stack_plan *plan, yyjson_mut_doc *doc,
                      bool *ret_written, struct tt_err *err) TT_MUST_USE;
/* Sets is_involved in stack->replacements in three transitive steps: for the managed resources and
 * nested Stacks with their dependencies, then for the dependents of the marked resources, and then
 * for the dependencies of those dependents. */
void stack_find_involved(struct stack_pass *stack);
/* Sets has_dependents in stack->replacements for the resources on which a managed resource depends
 * that is removed or due for deletion. */
int stack_find_dependents(struct stack_pass *stack, struct tt_err *err) TT_MUST_USE;

#endif
