/* In-place resizes of pods, for controllers.
 *
 * Ownership: arguments are borrowed.
 * Thread: the engine's loop.
 * Errors: as documented per function. */
#ifndef RECONCILER_ENGINE_COST_RESIZE_H
#define RECONCILER_ENGINE_COST_RESIZE_H

#include "reconciler/engine/controller.h"

/* Reports whether an update of a pod changes its containers or init containers, as a resize does,
 * or confirms a decrease. Both change->prev and change->item must be set. */
bool tt_observe_is_resized(struct tt_observer *observer, const struct tt_change *change);
/* Reports whether the stored pod may already have been resized: its metadata.generation exceeds 1,
 * as after any change of its spec. It does not tell whether a resize is allowed. */
bool tt_pod_may_be_resized(const struct tt_item *pod);
/* Adds a resize of the pod to the resources in the edited copy `object`, with the admission of
 * pods/resize. Returns TT_EINVALID if the pod cannot be resized in place, and TT_EFORBIDDEN if a
 * quota, a LimitRange, a policy or the node's size prevents it. */
int tt_pass_resize(struct tt_pass *pass, const struct tt_view *view, struct tt_object *object,
                   struct tt_err *err) TT_MUST_USE;
/* Adds an update like tt_pass_update_admitted, but one that may use the room reserved for the
 * control plane, so that a large object cannot evade a bound. Use it only for fields of bounded
 * size, such as a replica count. */
int tt_pass_scale(struct tt_pass *pass, const struct tt_view *view, struct tt_object *object,
                  struct tt_err *err) TT_MUST_USE;

#endif
