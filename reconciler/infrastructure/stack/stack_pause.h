/* Decides which deletions of a Stack wait while a restored cluster is paused. A deletion cannot be
 * canceled, and the spec that requests it may be outdated.
 *
 * Ownership: borrows.
 * Thread: the reconciling thread.
 * Errors: none. */
#ifndef RECONCILER_INFRASTRUCTURE_STACK_STACK_PAUSE_H
#define RECONCILER_INFRASTRUCTURE_STACK_STACK_PAUSE_H

#include "reconciler/engine/pass.h"

/* Reports whether the deletion of the object must wait until the cluster resumes. */
bool stack_deletion_is_paused(const struct tt_pass *pass, const struct tt_object_ref *ref);

#endif
