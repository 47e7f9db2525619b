/* Keeps a destructive plan blocked after the PlanPolicy that blocked it is deleted or stops
 * selecting the Stack (ADR 0640).
 *
 * Ownership: arguments are borrowed; results are in the subject's arena.
 * Thread: the reconciling thread.
 * Errors: see pass.h. */
#ifndef RECONCILER_INFRASTRUCTURE_STACK_STACK_BLOCKED_H
#define RECONCILER_INFRASTRUCTURE_STACK_STACK_BLOCKED_H

#include "model/stack/policy/plan_policy.h"
#include "reconciler/engine/pass.h"

/* Appends a fallback policy for each recorded policy that the list lacks, unless a PolicyException
 * names it. The fallback requires approval of deletions and replacements. */
int stack_add_fallback_policies(struct tt_pass *pass, const struct tt_plan_subject *subject,
                                struct tt_plan_policy **policies, struct tt_err *err) TT_MUST_USE;
/* Records those of the evaluated `policies` that block the Stack. NULL removes the record. */
int stack_record_blocking_policies(struct tt_pass *pass, const struct tt_plan_subject *subject,
                                   const struct tt_plan_policy *policies,
                                   struct tt_err *err) TT_MUST_USE;

#endif
