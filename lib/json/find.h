/* Looking for a member in JSON text without parsing it: for what is asked of every change, and
 * mostly not there. The text is an object as our own encoder writes it: valid and without blanks.
 *
 * Ownership: results borrow from the text. Thread: any. Errors: nothing is found. */
#ifndef LIB_JSON_FIND_H
#define LIB_JSON_FIND_H

#include "base/str.h"

/* Which of 1 to 32 members has the object whose members begin at text[at]? Bit i for names[i]. */
unsigned tt_json_find_members(struct tt_str text, size_t at, const struct tt_str names[],
                              size_t count);
/* The string {part: {name: …}}, for values that need no escapes; "" when there is none. */
struct tt_str tt_json_find_str(struct tt_str text, struct tt_str part, struct tt_str name);
/* The text of a member's value; "" when the object has no such member. */
struct tt_str tt_json_find_value(struct tt_str text, struct tt_str name);
/* Do two objects differ in nothing but this member? */
bool tt_json_find_same_but(struct tt_str a, struct tt_str b, struct tt_str name);

#endif
