/* Finds members in JSON text without parsing it, for checks that run on every change and usually
 * find nothing. The text must be an object as tutti's encoder writes it: valid and without
 * whitespace.
 *
 * Ownership: results borrow from the text.
 * Thread: any.
 * Errors: none; a failed search returns an empty result. */
#ifndef LIB_JSON_FIND_H
#define LIB_JSON_FIND_H

#include "base/str.h"

/* Returns a mask with bit i set if an object in `text` has the direct member names[i]. `at` is the
 * offset just after the object's '{', so 1 selects the top level. `count` must be 1 to 32. */
unsigned tt_json_find_members(struct tt_str text, size_t at, const struct tt_str names[],
                              size_t count);
/* Returns the string member `name` of the top-level object member `part` in the JSON `text`,
 * without its quotes and without unescaping it. Returns "" if it is absent or is not a string. */
struct tt_str tt_json_find_str(struct tt_str text, struct tt_str part, struct tt_str name);
/* Returns the text of the JSON value, of any type, with which `text` starts, including its quotes
 * or brackets. Here `text` need not be an object, and may continue after the value. */
struct tt_str tt_json_find_first(struct tt_str text);
/* Returns the JSON text of the top-level member `name`, or "" if it is absent. */
struct tt_str tt_json_find_value(struct tt_str text, struct tt_str name);
/* Reports whether the JSON objects `a` and `b` have the same bytes apart from the top-level member
 * `name`, which either may lack. Member order matters. Returns false if only one has `name` and it
 * is the first of several members. */
bool tt_json_find_equal_except(struct tt_str a, struct tt_str b, struct tt_str name);
/* Returns the number of values and keys in the JSON `text`, including containers. */
size_t tt_json_find_count(struct tt_str text);
/* Reports whether `text`, which can be any bytes, nests more than `depth_max` containers. The
 * result is exact for the valid prefix that a parser would read. */
bool tt_json_exceeds_depth(struct tt_str text, uint32_t depth_max);

#endif
