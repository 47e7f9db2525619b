/* Declares the variables `plan` and `stack`. */
#include "model/kinds/policy/plan_expression.h"

int tt_plan_expression_compile(struct tt_arena *arena, struct tt_str text,
                               enum tt_cel_type expected, struct tt_cel **ret_cel,
                               struct tt_err *err)
{
    static const struct tt_str names[TT_PLAN_VARIABLE_COUNT] = {
        [TT_PLAN_VARIABLE_PLAN] = {"plan", 4}, [TT_PLAN_VARIABLE_STACK] = {"stack", 5}};
    const struct tt_cel_names known = {.items = names, .count = TT_PLAN_VARIABLE_COUNT};
    int r = tt_cel_compile(arena, text, &known, ret_cel, err);
    return r != TT_OK || tt_cel_may_be(*ret_cel, expected)
               ? r
               : TT_FAIL(err, TT_EINVALID, "must evaluate to %s",
                         expected == TT_CEL_BOOL ? "bool" : "string");
}
