/* The event patterns of Amazon EventBridge. A pattern is a JSON object with the shape of the events
 * that it matches. Each leaf is a list of alternatives: literal values, or the operators prefix,
 * suffix, equals-ignore-case, wildcard, anything-but, numeric, cidr and exists. "$or" lists
 * alternative objects, and a dot in a name stands for nesting. An array in an event matches if one
 * of its elements does. Case is ignored only for ASCII letters.
 *
 * Ownership: arguments are borrowed.
 * Thread: any.
 * Errors: as documented. Messages about a pattern have EventBridge's wording where it is known. */
#ifndef LIB_EVENT_PATTERN_PATTERN_H
#define LIB_EVENT_PATTERN_PATTERN_H

#include "lib/json/json.h"

enum { TT_PATTERN_SIZE_MAX = 4096 /* bytes of compact JSON */, TT_PATTERN_FIELD_SIZE = 256 };

/* Validates the structure and operators of a pattern. Returns TT_EINVALID and the first problem if
 * it is invalid or exceeds TT_PATTERN_SIZE_MAX. */
int tt_pattern_check(yyjson_mut_val *pattern, struct tt_err *err) TT_MUST_USE;

struct tt_pattern_result {
    bool is_match;
    char field[TT_PATTERN_FIELD_SIZE]; /* the dotted path of a field that does not match, or "" */
};
/* Matches an event against a pattern that has passed tt_pattern_check, and stores the result in
 * *ret_result; a mismatch also returns TT_OK. Returns TT_ETOOLARGE, with an unreliable result, if
 * matching needs more than about a million comparisons. */
int tt_pattern_match(yyjson_mut_val *pattern, yyjson_mut_val *event,
                     struct tt_pattern_result *ret_result, struct tt_err *err) TT_MUST_USE;

#endif
