/* Requests to repair a Stack's drift (model/object/repair.h).
 *
 * Ownership: the pass owns stack->repairs.
 * Thread: the reconciling thread.
 * Errors: see pass.h. */
#ifndef RECONCILER_INFRASTRUCTURE_STACK_STACK_REPAIR_H
#define RECONCILER_INFRASTRUCTURE_STACK_STACK_REPAIR_H

#include "reconciler/infrastructure/stack/stack.h"

/* Sets stack->repairs and stack->reviewed_at if the Stack has a valid request. */
void stack_read_repair(struct stack_pass *stack);
/* Reports whether the Stack has a request that may cover a repair of the resource `name`. */
bool stack_repair_lists(const struct stack_pass *stack, struct tt_str name);
/* Reports whether the Stack has a request that covers the repair `change`. */
bool stack_repair_covers(const struct stack_pass *stack, const struct tt_stack_change *change);
/* Removes the request once no resource waits for a repair, with a warning Event if it is malformed.
 * The removal needs a pass that writes nothing else. Unchecked resources delay it only while each
 * pass makes progress, because a request that never ends would authorize unreviewed repairs. */
int stack_finish_repair(struct stack_pass *stack, struct tt_err *err) TT_MUST_USE;

#endif
