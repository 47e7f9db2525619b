/* Compiles the CEL expressions of PlanPolicies, for both validation and evaluation.
 *
 * Ownership: the compiled expression lives in the arena and borrows its text.
 * Thread: any.
 * Errors: TT_EINVALID if the expression does not compile or has another type. */
#ifndef MODEL_KINDS_POLICY_PLAN_EXPRESSION_H
#define MODEL_KINDS_POLICY_PLAN_EXPRESSION_H

#include "lib/cel/cel.h"

#define TT_PLAN_POLICIES "planpolicies"

enum { TT_PLAN_VARIABLE_PLAN, TT_PLAN_VARIABLE_STACK, TT_PLAN_VARIABLE_COUNT };

/* Compiles `text` with the variables `plan` and `stack`. `expected` is TT_CEL_BOOL or
 * TT_CEL_STRING. Accepts any expression that may have that type, so the caller must still check the
 * type of the result. */
int tt_plan_expression_compile(struct tt_arena *arena, struct tt_str text,
                               enum tt_cel_type expected, struct tt_cel **ret_cel,
                               struct tt_err *err) TT_MUST_USE;

#endif
