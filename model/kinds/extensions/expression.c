#include "model/kinds/extensions/expression.h"

#include "model/schema/cel.h"

int tt_expression_compile(struct tt_arena *arena, struct tt_str text,
                          enum tt_expression_variable scope, enum tt_cel_type expected,
                          struct tt_cel **ret_cel, struct tt_err *err)
{
    static const struct tt_str names[TT_EXPRESSION_ALL] = {
        [TT_EXPRESSION_OBJECT] = {"object", 6},
        [TT_EXPRESSION_OLD_OBJECT] = {"oldObject", 9},
        [TT_EXPRESSION_REQUEST] = {"request", 7},
        [TT_EXPRESSION_AUTHORIZER] = {"authorizer", 10},
        [TT_EXPRESSION_PARAMS] = {"params", 6},
        [TT_EXPRESSION_NAMESPACE] = {"namespaceObject", 15},
        [TT_EXPRESSION_VARIABLES] = {"variables", 9},
    };
    const struct tt_cel_names known = {names, (size_t)scope};
    struct tt_err why;
    tt_err_init(&why);
    int r = tt_schema_cel_compile(arena, text, &known, ret_cel, &why);
    if (r) {
        return TT_FAIL(err, r, "compilation failed: %s", tt_err_cause(&why));
    }
    return expected == TT_CEL_FAILED || tt_cel_may_be(*ret_cel, expected)
               ? TT_OK
               : TT_FAIL(err, TT_EINVALID, "must evaluate to %s",
                         expected == TT_CEL_BOOL ? "bool" : "string");
}
