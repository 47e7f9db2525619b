/* Expressions in JSONPath: "$.a[0]" of the input, "$$.Execution.Id" of the context object,
 * "$name.b" of a variable, "States.Format('{}', $.a)"; and payload templates, in which a member
 * "x.$" holds the expression of x.
 *
 * Ownership: parsed expressions lie in the arena and borrow the text. Thread: one.
 * Errors: parsing reports to tt_err, evaluating as eval.h says. */
#ifndef LIB_ASL_EXPRESSION_H
#define LIB_ASL_EXPRESSION_H

#include "lib/asl/eval.h"

enum asl_origin { ASL_FROM_INPUT, ASL_FROM_CONTEXT, ASL_FROM_VARIABLE, ASL_FROM_FUNCTION };

struct asl_expression;
int asl_expression_parse(struct tt_arena *arena, struct tt_str text,
                         const struct asl_expression **ret, struct tt_err *err) TT_MUST_USE;
enum asl_origin asl_expression_origin(const struct asl_expression *expression);
/* The path of those that are not from a function, behind their root. */
const struct tt_json_path *asl_expression_path(const struct asl_expression *expression);

/* The value an expression leads to. Paths that may lead to many values give a list, an empty one
 * too; any other that leads nowhere is an error. */
yyjson_mut_val *asl_evaluate(struct asl_eval *e, struct tt_str text);
/* As above; NULL without an error when a path leads nowhere. */
yyjson_mut_val *asl_look_up(struct asl_eval *e, struct tt_str text);
/* A payload template with its expressions replaced by their values. */
yyjson_mut_val *asl_fill(struct asl_eval *e, yyjson_mut_val *template);

/* The name of a member of a template without its ".$"; false: it is a constant. */
bool asl_is_dynamic(struct tt_str name, struct tt_str *ret_name);
bool asl_is_variable_name(struct tt_str name);

#endif
