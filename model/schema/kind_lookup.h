/* Finds a kind by a name that lacks an API group or a served version.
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
/* Returns the kind that an owner reference names, or NULL. For a version of a custom kind that is
 * not served, returns another version. */
const struct tt_kind *tt_kinds_owner(const struct tt_kinds *kinds, struct tt_str api_version,
                                     struct tt_str kind);

#endif
