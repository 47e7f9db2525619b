/* Pauses the Placements whose identity lacks a permission (reconciler/engine/deputy.h). Nothing is
 * delivered or withdrawn for a paused Placement.
 *
 * Ownership: messages are in the pass's arena.
 * Thread: the reconciling thread.
 * Errors: as documented; a Placement that cannot be authorized is paused. */
#ifndef RECONCILER_SITES_PAUSE_H
#define RECONCILER_SITES_PAUSE_H

#include "reconciler/sites/placement_pass.h"

/* Sets `paused` to a message in the tally of each Placement whose identity fails
 * tt_authorize_placement, may not get the objects that it delivers, or may not write a manifest in
 * run->bindings that its overrides have produced. Also pauses one that delivers an object whose own
 * identity lacks a permission for it. In a namespace with tenants, sets the scope and the
 * identities of each binding that is a Stack or a workflow, unless only superusers have written it,
 * and `ports` of each Service that comes from an expanded Stack or a Placement with overrides. */
void pause_evaluate(struct placement_pass *run);
/* Writes the scope that the binding's `manifest` needs, if any, to the empty buffer `scope`. In a
 * namespace with tenants, a Service gets one that excludes privileged ports, unless it has such
 * ports and the hub has authorized all of them (ADR 0897). */
void pause_write_own_scope(const struct placement_pass *run,
                           const struct placement_binding *binding, yyjson_mut_val *manifest,
                           struct tt_buf *scope);
/* Extends the result of pause_write_own_scope so that the site can prune the objects of the stored
 * `delivery`, which may be NULL, as far as the binding's identities may delete them. */
void pause_extend_scope(const struct placement_pass *run, const struct placement_binding *binding,
                        yyjson_val *delivery, struct tt_buf *scope);
/* Sets *ret_keeps if the obsolete `delivery` to `site` must not be withdrawn, because it may belong
 * to a paused Placement: one whose spec.siteNames allows the site, and that selects the object or
 * expands Stacks. Any object other than a built-in workload counts as selected. Once the calls of a
 * pass exceed their step limit, returns TT_EBADREQUEST and sets run->bindings.processed to the
 * index of a paused Placement. */
int pause_keeps(struct placement_pass *run, struct tt_str site, const struct tt_view *delivery,
                bool *ret_keeps, struct tt_err *err) TT_MUST_USE;
/* Sets `blocked` in the tally of each Placement that selects or needs an object whose Delivery is
 * out of date because a paused Placement takes precedence. Call it after all bindings have been
 * compared. The search is bounded, so it can skip the last of hundreds of Placements. */
int pause_report_blocked(struct placement_pass *run, struct tt_err *err) TT_MUST_USE;

#endif
