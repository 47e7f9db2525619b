/* Names met so far: finds the second of a name, or one that is missing, in one walk over a list,
 * however long a client made it.
 *
 * Ownership: the slots lie in the arena, the names where the caller has them. Thread: that of the
 * arena. Errors: a set that found no room calls every name met, so that doubt refuses. */
#ifndef MODEL_SCHEMA_NAME_SET_H
#define MODEL_SCHEMA_NAME_SET_H

#include "base/mem.h"
#include "base/str.h"

struct name_set {
    struct tt_str *slots; /* hash → name; ptr NULL: free. NULL when the arena was full */
    size_t mask;          /* slots less one; a power of two less one */
    size_t count;         /* names in it */
    size_t count_max;     /* as given; at most half of the slots are used */
};
void name_set_init(struct name_set *set, struct tt_arena *arena, size_t count_max);
/* False: it was in it already. */
bool name_set_add(struct name_set *set, struct tt_str name);
bool name_set_has(const struct name_set *set, struct tt_str name);

#endif
