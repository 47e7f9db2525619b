/* Evaluates the rules of Choice states: comparisons such as {"Variable": "$.a", "NumericLessThan":
 * 3}, And, Or and Not.
 *
 * Ownership: as in eval.h.
 * Thread: one.
 * Errors: recorded in struct asl_eval; see eval.h. */
#ifndef LIB_ASL_CHOICE_H
#define LIB_ASL_CHOICE_H

#include "lib/asl/eval.h"

enum asl_type { ASL_STRING, ASL_NUMERIC, ASL_BOOLEAN, ASL_TIMESTAMP, ASL_NULL, ASL_PRESENT };
enum asl_relation {
    ASL_IS, /* type tests such as IsNumeric */
    ASL_EQUALS,
    ASL_LESS,
    ASL_GREATER,
    ASL_LESS_EQUALS,
    ASL_GREATER_EQUALS,
    ASL_MATCHES,
};
struct asl_operator {
    enum asl_type type; /* type of both operands */
    enum asl_relation relation;
    bool is_path; /* "...Path": the operand is a path to resolve */
};
/* Parses an operator name such as "NumericLessThanEqualsPath". Returns false if `name` is not an
 * operator. */
bool asl_operator_parse(struct tt_str name, struct asl_operator *ret);
/* Parses a timestamp such as "2016-03-14T01:59:00Z", optionally with a fraction or an offset, into
 * Unix milliseconds. Returns false if `val` is not such a string, has a lowercase T or Z, or
 * precedes 1970. */
bool asl_timestamp(yyjson_mut_val *val, uint64_t *ret_ms);

bool asl_rule_holds(struct asl_eval *e, yyjson_mut_val *rule);

#endif
