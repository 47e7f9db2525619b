/* The rules of Choice states: {"Variable": "$.a", "NumericLessThan": 3}, And, Or, Not.
 *
 * Ownership, errors: as eval.h. Thread: one. */
#ifndef LIB_ASL_CHOICE_H
#define LIB_ASL_CHOICE_H

#include "lib/asl/eval.h"

enum asl_type { ASL_STRING, ASL_NUMERIC, ASL_BOOLEAN, ASL_TIMESTAMP, ASL_NULL, ASL_PRESENT };
enum asl_relation {
    ASL_IS, /* IsNumeric … */
    ASL_EQUALS,
    ASL_LESS,
    ASL_GREATER,
    ASL_LESS_EQUALS,
    ASL_GREATER_EQUALS,
    ASL_MATCHES,
};
struct asl_operator {
    enum asl_type type;         /* of both values */
    enum asl_relation relation; /* that has to hold */
    bool is_path;               /* …Path: what it compares with is looked up */
};
/* "NumericLessThanEqualsPath"; false: no operator. */
bool asl_operator_parse(struct tt_str name, struct asl_operator *ret);
/* "2016-03-14T01:59:00Z", also with a fraction or an offset. */
bool asl_timestamp(yyjson_mut_val *val, uint64_t *ret_ms);

bool asl_rule_holds(struct asl_eval *e, yyjson_mut_val *rule);

#endif
