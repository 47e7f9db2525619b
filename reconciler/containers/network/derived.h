/* Writes derived objects, which the leader computes from other objects for clients that may not
 * read those.
 *
 * Ownership: arguments are borrowed.
 * Thread: the engine's loop.
 * Errors: those of a pass (pass.h). */
#ifndef RECONCILER_CONTAINERS_NETWORK_DERIVED_H
#define RECONCILER_CONTAINERS_NETWORK_DERIVED_H

#include "reconciler/engine/pass.h"

/* Adds a write that creates the controller-computed object `ref` from `root` or, if it exists,
 * replaces its top-level fields named in `members` (the second may be NULL) with those of `root`,
 * which must have them. Adds no write if they are unchanged. A NULL root means that the arena was
 * full and yields TT_ETOOLARGE. */
int write_derived(struct tt_pass *pass, const struct tt_object_ref *ref, yyjson_mut_val *root,
                  const char *const members[2], struct tt_err *err) TT_MUST_USE;

#endif
