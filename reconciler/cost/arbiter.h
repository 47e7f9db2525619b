/* What the files of the arbiter controller share.
 *
 * Ownership: everything is in the pass's arena.
 * Thread: the engine's loop.
 * Errors: those of the pass. */
#ifndef RECONCILER_COST_ARBITER_H
#define RECONCILER_COST_ARBITER_H

#include "reconciler/cost/bounds.h"
#include "reconciler/engine/deputy.h"

/* The reconciliation of one target. */
struct arbitration {
    struct tt_pass *pass;
    struct tt_rbac **rbac; /* the controller's */
    const struct tt_scaling_kind *kind;
    struct tt_view target;
    struct tt_scaling_bound *bounds; /* strongest first, once resolved */
    size_t count;
    struct tt_scaling_range range;
    const char *phase; /* the result */
    uint64_t since_ms; /* when the phase began, if it is new */
    int64_t start_s;   /* a new measurement of the start time; 0: none */
};

/* Writes and prunes the ScalingBounds that the Stack rec->target owns on its resources, so that
 * they stop after their dependents and start after their dependencies. Does not stop a resource
 * that the author of the Stack's deciding bound may not stop. Sets rec->phase, and raises
 * rec->start_s to the seconds that the slowest chain of resources needs to start. */
int arbiter_stack(struct arbitration *rec, struct tt_err *err) TT_MUST_USE;

#endif
