/* Hands claims to external provisioners, which watch for an annotation with their name and then
 * create a volume that is pre-bound to the claim.
 *
 * Ownership: borrows.
 * Thread: the engine's loop.
 * Errors: those of a pass (pass.h). */
#ifndef RECONCILER_CONTAINERS_STORAGE_EXTERNAL_H
#define RECONCILER_CONTAINERS_STORAGE_EXTERNAL_H

#include "reconciler/engine/pass.h"

/* Reports whether the StorageClass, which must exist, has the binding mode WaitForFirstConsumer and
 * a provisioner other than kubernetes.io/no-provisioner. */
bool external_waits_for_consumer(const struct tt_view *class);
/* Adds a write that annotates a claim, which the caller has found unbound, with the provisioner of
 * `class`, and records an Event. Does nothing if the annotation already names it, if it is
 * kubernetes.io/no-provisioner, or if the class has the binding mode WaitForFirstConsumer and
 * `has_node` (the claim has a selected node) is false. */
int external_request(struct tt_pass *pass, const struct tt_item *claim, const struct tt_view *class,
                     bool has_node, struct tt_err *err) TT_MUST_USE;
/* Reports whether the volume has the annotation pv.kubernetes.io/provisioned-by, which means that
 * an external provisioner created it and also deletes it. */
bool external_owns(const struct tt_view *volume);
/* Reports whether a Stack protects the volume, so that its provisioner must not delete it. If so,
 * records an Event and requeues the pass. An unreadable volume counts as protected. */
bool external_is_protected(struct tt_pass *pass, const struct tt_item *volume);

#endif
