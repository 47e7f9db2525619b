/* Applies one resource of a Stack, for stack_apply.c.
 *
 * Ownership: allocates in the pass's and the world's arenas.
 * Thread: the reconciling thread.
 * Errors: see pass.h. */
#ifndef RECONCILER_INFRASTRUCTURE_STACK_STACK_UP_H
#define RECONCILER_INFRASTRUCTURE_STACK_STACK_UP_H

#include "reconciler/infrastructure/stack/stack.h"

/* Applies the resource and sets its state, whose `blocker` the caller must have set. Repairs drift
 * only if `may_repair` is set. */
int stack_apply_resource(struct stack_pass *stack, const struct tt_stack_resource *resource,
                         bool may_repair, struct tt_err *err) TT_MUST_USE;
/* Updates the retention and dependencies in the resource's inventory row, if that names its object.
 * Does not read the object. */
int stack_sync_row(struct stack_pass *stack, const struct tt_stack_resource *resource,
                   struct tt_err *err) TT_MUST_USE;

#endif
