/* Enforces PlanPolicies before a pass changes the objects of a Stack (ADR 0412).
 *
 * Ownership: allocated in the pass's arena.
 * Thread: the reconciling thread.
 * Errors: see pass.h. */
#ifndef RECONCILER_INFRASTRUCTURE_STACK_STACK_POLICY_H
#define RECONCILER_INFRASTRUCTURE_STACK_STACK_POLICY_H

#include "reconciler/infrastructure/stack/stack.h"

#define STACK_PLANS_TABLE    "stack-plans"
#define STACK_BLOCKED_TABLE  "stack-blocked"
#define STACK_APPROVAL_GROUP "workflow.tutti.dev"

/* Plans the Stack, or its deletion, and evaluates the policies unless they have accepted these
 * changes before. If the Stack must not change anything, sets stack->plan_reason and writes the
 * status; the caller then ends the pass. A failure to plan or evaluate also stops the Stack; only
 * TT_EBUSY and TT_EPENDING are returned instead. Skips the check if no policy selects the Stack or
 * its namespace is being deleted. The plan reads only the objects that `identity` may get, because
 * the status can quote them, and is audited as that identity. NULL allows all objects. */
int stack_check_plan(struct stack_pass *stack, struct tt_identity *identity,
                     struct tt_err *err) TT_MUST_USE;

#endif
