/* Finds the members of a mutable JSON object by name in logarithmic time. yyjson searches linearly,
 * so one lookup per member would take quadratic time in a large object.
 *
 * Ownership: an index borrows the object's keys. It stays valid while no member is removed, and
 * does not find members that were added later.
 * Thread: the document's.
 * Errors: none. */
#ifndef LIB_JSON_MEMBERS_H
#define LIB_JSON_MEMBERS_H

#include "lib/json/json.h"

struct tt_json_members {
    yyjson_mut_val *object; /* borrowed */
    yyjson_mut_val **keys;  /* owned, sorted; NULL if the object is small */
    size_t count;           /* indexed members */
};
/* Returns an index of `object`, which the caller frees with tt_json_members_fini. NULL and values
 * other than objects have no members. */
struct tt_json_members tt_json_members_of(yyjson_mut_val *object);
void tt_json_members_fini(struct tt_json_members *members);
/* Returns the key of the member `name`, or NULL if there is none. */
yyjson_mut_val *tt_json_members_key(const struct tt_json_members *members, struct tt_str name);
/* Returns the value of the member `name`, or NULL if there is none. */
yyjson_mut_val *tt_json_members_get(const struct tt_json_members *members, struct tt_str name);

#endif
