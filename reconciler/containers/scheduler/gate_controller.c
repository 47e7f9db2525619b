/* Removes the allocation gates of pods (ADR 0618).
 *
 * This controller must run in the scheduler's engine. The scheduler has then observed every pod
 * that a pass reads, and has proposed all bindings that it chose without that pod. Proposals commit
 * in order, so the agent receives those bindings before the removal of the gate. */
#include "model/kinds/workloads/node_reservation.h"
#include "reconciler/containers/scheduler/scheduler.h"
#include "reconciler/engine/engine.h"

static bool may_have_gate(const struct tt_change *change, const struct tt_object_ref *ref,
                          struct tt_observer *observer)
{
    (void)ref;
    return tt_observe_contains(observer, change->item, TT_ALLOCATION_GATE_ANNOTATION);
}

static int remove_gate(struct tt_controller *self, struct tt_pass *pass, const struct tt_view *view,
                       struct tt_err *err)
{
    struct tt_object pod;
    (void)self;
    int r = tt_pass_edit(pass, view, &pod, err);
    r = r ? r : tt_object_annotate(&pod, TT_STR(TT_ALLOCATION_GATE_ANNOTATION), TT_STR(""), err);
    return r ? r : tt_pass_update(pass, view, &pod, TT_PART_MAIN, err);
}

static const struct tt_controller declaration = {
    .name = "allocation-gate",
    .resource = {.plural = "pods", .predicate = may_have_gate},
    .reconcile_object = remove_gate,
    .reconciles_deleting = true,
};

struct tt_controller *allocation_gate_controller_new(void)
{
    return tt_controller_new(&declaration);
}
