/* Compares a Delivery with its binding, and writes it.
 *
 * Ownership: arguments are borrowed.
 * Thread: the reconciling thread.
 * Errors: those of the pass. */
#ifndef RECONCILER_SITES_DELIVERY_WRITE_H
#define RECONCILER_SITES_DELIVERY_WRITE_H

#include "reconciler/sites/placement_pass.h"

/* A binding's desired and stored Delivery, valid until the next one is loaded. */
struct delivery {
    struct tt_object_ref ref;   /* of the Delivery */
    struct tt_view view;        /* item is NULL if it does not exist yet */
    yyjson_mut_val *object;     /* the desired manifest; NULL: nothing to deliver */
    struct tt_str copied_scope; /* set by delivery_copy; otherwise ptr is NULL */
    bool is_missing;            /* the hub lacks the object */
};
/* Reports whether the Delivery has a deleted Stack with objects in other namespaces, whose name the
 * binding's Stack reuses with a different scope. An update would cancel that deletion. */
bool delivery_holds_predecessor(const struct placement_pass *run,
                                const struct placement_binding *binding, yyjson_val *delivery);
/* Reports whether the Delivery's annotations match the binding. */
bool delivery_is_annotated(const struct placement_pass *run,
                           const struct placement_binding *binding,
                           const struct delivery *delivery);
/* Reports whether the Delivery's spec matches the binding. */
bool delivery_is_current(const struct tt_view *view, const struct placement_binding *binding,
                         yyjson_mut_val *desired);
/* Creates or updates the Delivery with delivery->object. Postpones an update that would remove a
 * retention setting while the object has the retention finalizer. */
int delivery_write(struct placement_pass *run, const struct placement_binding *binding,
                   const struct delivery *delivery, struct tt_err *err) TT_MUST_USE;
/* Updates only spec.moved and, if `may_scale`, the replicas of a workload's Delivery. Does nothing
 * if they are up to date, or if the Delivery is absent or withdrawn. */
int delivery_reschedule(struct placement_pass *run, const struct placement_binding *binding,
                        const struct tt_view *view, bool may_scale, struct tt_err *err) TT_MUST_USE;
/* Sets the object and the scope of *delivery to copies of those of `other`, another site's
 * Delivery, with the binding's replicas. Resets run->scratch, which holds the copies. Returns false
 * if it is full. */
bool delivery_copy(struct placement_pass *run, const struct placement_binding *binding,
                   yyjson_val *other, struct delivery *delivery) TT_MUST_USE;
/* Adds the update of a Delivery to the pass. Every change of a spec must use it, because it records
 * the generation that a restore has set the Delivery back to (model/kinds/site/generation.h). */
int delivery_update(struct tt_pass *pass, const struct tt_view *old, struct tt_object *delivery,
                    struct tt_err *err) TT_MUST_USE;

#endif
