/* Pauses the Placements whose identity lacks a permission (reconciler/engine/deputy.h). Nothing is
 * delivered or withdrawn for a paused Placement.
 *
 * Ownership: messages are in the pass's arena.
 * Thread: the reconciling thread.
 * Errors: none; a Placement that cannot be authorized is paused. */
#ifndef RECONCILER_SITES_PAUSE_H
#define RECONCILER_SITES_PAUSE_H

#include "reconciler/sites/placement_read.h"
#include "reconciler/sites/tally.h"

/* Sets `paused` to a message in the tally of each Placement whose identity fails
 * tt_authorize_placement, may not get the objects that it delivers, or may not write a manifest in
 * `bindings` that its overrides have produced. Also pauses one that delivers an object whose own
 * identity lacks a permission for it. *rbac is the controller's index for tt_pass_identity. */
void pause_evaluate(struct tt_pass *pass, struct tt_rbac **rbac,
                    const struct placement_objects *placements,
                    const struct placement_bindings *bindings, struct tally *tallies);
/* Reports whether the obsolete `delivery` to `site` must not be withdrawn, because it may belong to
 * a paused Placement: one whose spec.siteNames allows the site, and that selects the object or
 * expands Stacks. Any object other than a built-in workload counts as selected. */
bool pause_keeps(struct tt_pass *pass, const struct placement_objects *placements,
                 const struct tally *tallies, struct tt_str site, const struct tt_view *delivery);

#endif
