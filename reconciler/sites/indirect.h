/* Detects indirect changes at a site: those that result from labels and Placements, rather than
 * from a deletion or an edit of the object on the hub (ADR 0639).
 *
 * Ownership: arguments are borrowed.
 * Thread: the reconciling thread.
 * Errors: those of the pass. */
#ifndef RECONCILER_SITES_INDIRECT_H
#define RECONCILER_SITES_INDIRECT_H

#include "reconciler/sites/placement_pass.h"

/* Records the binding's origin in its Delivery. Returns false if the arena is full. */
bool indirect_set_origin(const struct placement_binding *binding, yyjson_mut_doc *doc,
                         yyjson_mut_val *delivery) TT_MUST_USE;
/* Reports whether the Delivery came from the same expanded Stack as the binding, if any, and
 * through the same selection of overrides and division of replicas. */
bool indirect_has_origin(const struct placement_binding *binding, yyjson_val *delivery);
/* Returns the name of the expanded Stack that contains the Delivery's object, or "". */
struct tt_str indirect_expanded_stack(yyjson_val *delivery);
/* Returns the stored object in pass->ns from which the Delivery was derived, or NULL. */
const struct tt_item *indirect_source_of(const struct tt_pass *pass, yyjson_val *delivery);

/* The caches of one pass. Initialize only `run`. */
struct indirect {
    struct placement_pass *run; /* borrowed */
    struct tt_map *expansions;  /* owned; the set of "SITE/ORIGIN" of the expanded Stacks */
    struct tt_map *sources;     /* owned; by store key: whether the object is being deleted */
};
/* Sets *ret_source to the hub object that still specifies the object of an obsolete Delivery, or to
 * NULL if a user has removed the object. Invalidates peeked views, including `delivery`. */
int indirect_find_source(struct indirect *indirect, struct tt_str site, yyjson_val *delivery,
                         const struct tt_item **ret_source, struct tt_err *err) TT_MUST_USE;
void indirect_fini(struct indirect *indirect);

#endif
