/* Stops a Deployment whose ReplicaSets are too large or too many for the regular pass, so that a
 * tenant cannot disable a ScalingBound with them.
 *
 * Ownership: borrows the pass.
 * Thread: the engine's loop.
 * Errors: those of the pass. */
#ifndef RECONCILER_CONTAINERS_WORKLOADS_DEPLOYMENT_STOP_H
#define RECONCILER_CONTAINERS_WORKLOADS_DEPLOYMENT_STOP_H

#include "reconciler/engine/controller.h"

/* Discards the pass, which has exceeded a limit, and scales as many sets of the Deployment `item`
 * to 0 as fit in memory. Returns TT_EBUSY if there is something to commit or to review. Otherwise
 * returns TT_ETOOLARGE and leaves `err`, the cause of the original failure, unchanged. */
int deployment_stop_sets(const struct tt_controller *controller, struct tt_pass *pass,
                         const struct tt_item *item, struct tt_err *err) TT_MUST_USE;
/* Exempts a pass that scales the sets to 0 from the store's limits and from low disk space, if the
 * Deployment has a Safety stop. */
void deployment_stop_exempt(struct tt_pass *pass, const struct tt_view *deployment);

#endif
