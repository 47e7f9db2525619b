/* Hands claims to external provisioners, which watch for an annotation with their name and then
 * create a volume that is pre-bound to the claim.
 *
 * Ownership: borrows.
 * Thread: the engine's loop.
 * Errors: those of a pass (pass.h). */
#ifndef RECONCILER_CONTAINERS_STORAGE_EXTERNAL_H
#define RECONCILER_CONTAINERS_STORAGE_EXTERNAL_H

#include "reconciler/engine/pass.h"

/* Reports whether the existing class has an external provisioner that needs a selected node. */
bool external_waits_for_consumer(const struct tt_view *class);
/* Annotates an unbound claim of another provisioner's class, unless the class has no provisioner or
 * still needs a selected node. */
int external_request(struct tt_pass *pass, const struct tt_item *claim, const struct tt_view *class,
                     bool has_node, struct tt_err *err) TT_MUST_USE;
/* Reports whether an external provisioner created the volume, and therefore deletes it. */
bool external_owns(const struct tt_view *volume);

#endif
