/* Objects that say nothing of their own: the leader writes them from others, for whoever may not
 * read those. Ownership: borrows. Thread: the plan's. Errors: those of pass.h. */
#ifndef RECONCILER_CONTAINERS_NETWORK_DERIVED_H
#define RECONCILER_CONTAINERS_NETWORK_DERIVED_H

#include "reconciler/engine/pass.h"

/* Makes the object, or gives one that is there what `members` of root say (the second may be NULL);
 * nothing is planned when it says so by now. root NULL: the arena was full. */
int write_derived(struct tt_pass *pass, const struct tt_object_ref *ref, yyjson_mut_val *root,
                  const char *const members[2], struct tt_err *err) TT_MUST_USE;

#endif
