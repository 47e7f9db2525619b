/* Finds a kind by a name that a user has written without its API group.
 *
 * Ownership: the result is borrowed from the snapshot.
 * Thread: any.
 * Errors: none. */
#ifndef MODEL_SCHEMA_KIND_LOOKUP_H
#define MODEL_SCHEMA_KIND_LOOKUP_H

#include "model/schema/registry.h"

/* Returns the kind whose name or plural equals `name`, ignoring case, with a binary search. Returns
 * NULL if no kind or more than one matches. The API versions of one kind count as one match. */
const struct tt_kind *tt_kinds_lookup(const struct tt_kinds *kinds, struct tt_str name);

#endif
