/* JSONata as the query language of a state. A string of the form "{% ... %}" is an expression, and
 * may appear at any depth of a template such as Arguments, Output or Assign.
 *
 * Ownership: as in eval.h.
 * Thread: one.
 * Errors: States.QueryEvaluationError, recorded as described in eval.h. */
#ifndef LIB_ASL_JSONATA_H
#define LIB_ASL_JSONATA_H

#include "lib/asl/eval.h"

#define ASL_QUERY_ERROR "States.QueryEvaluationError"

/* Returns the text between "{%" and "%}" without surrounding whitespace, or TT_STR_NONE unless
 * `val` is a string that starts and ends with those delimiters. Does not check the syntax. */
struct tt_str asl_jsonata_text(yyjson_mut_val *val);
/* Returns a copy of `template` with each expression replaced by its value, or NULL with the error
 * in `e`. An expression that yields undefined is an error. Set e->field to the name of the
 * template's field first, for error messages. */
yyjson_mut_val *asl_jsonata_interpolate(struct asl_eval *e, yyjson_mut_val *template);

/* The type that the value of a field must have. */
enum asl_expected {
    ASL_EXPECT_ANY,
    ASL_EXPECT_BOOLEAN,
    ASL_EXPECT_INTEGER,
    ASL_EXPECT_NUMBER,
    ASL_EXPECT_STRING,
    ASL_EXPECT_ARRAY,
};
/* Returns the member `field` of `holder`. If the state uses JSONata, evaluates it and records an
 * error unless it has the `expected` type; with JSONPath, the type is not checked. Returns NULL if
 * the member is absent or `e` holds an error. */
yyjson_mut_val *asl_field(struct asl_eval *e, yyjson_mut_val *holder, const char *field,
                          enum asl_expected expected);
/* Returns the evaluated Output of `holder` (a state, a rule or a catcher), or `fallback` if it has
 * none or the state uses JSONPath. Returns NULL if `fallback` is NULL or the evaluation fails. */
yyjson_mut_val *asl_output(struct asl_eval *e, yyjson_mut_val *holder, yyjson_mut_val *fallback);
/* Returns the error name for an invalid value of `field`: States.Runtime with JSONPath, and
 * States.QueryEvaluationError with JSONata. With JSONata, also sets e->location to the field,
 * unless `e` already holds an error. */
const char *asl_value_error(struct asl_eval *e, const char *field);

#endif
