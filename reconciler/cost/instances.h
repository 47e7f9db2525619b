/* The part of a Schedule's pass that handles its `aws` and `providerField` targets.
 *
 * Ownership: borrows; everything else is in the pass's arena.
 * Thread: the engine's loop.
 * Errors: those of the pass. A target that fails is reported in the condition InstancesReady. */
#ifndef RECONCILER_COST_INSTANCES_H
#define RECONCILER_COST_INSTANCES_H

#include "model/cost/instances.h"
#include "model/cost/price.h"
#include "model/cost/scaling.h"
#include "reconciler/engine/deputy.h"

struct instances_input {
    struct tt_pass *pass;
    const struct tt_view *schedule;
    struct tt_identity *identity; /* NULL: the Schedule may not act, and lists nothing */
    const struct tt_prices *prices;
    struct tt_str reason; /* describes the window */
    bool is_open;         /* a window is open */
    uint64_t change_ms;   /* when it next closes or opens; 0: not within a year */
};
/* Decides whether each selected instance should run, and sets status.instances and the condition
 * InstancesReady in `object`, the edited Schedule, which the caller writes. For `aws` targets,
 * requests the effects that list, start and stop instances. For `providerField` targets, only
 * publishes the value in the status; the resource's own controller applies it. */
int instances_sync(const struct instances_input *input, struct tt_object *object,
                   struct tt_err *err) TT_MUST_USE;
/* Records the AWS instances in the Schedule's stored status in the savings ledger, and closes the
 * accounts of those that `object` no longer lists. Skips an account that another Schedule owns.
 * Call it last, because it may fill the pass (TT_EBUSY). */
int instances_record(const struct instances_input *input, const struct tt_object *object,
                     struct tt_err *err) TT_MUST_USE;

/* The ScalingBounds of a namespace that stop or start instances. */
struct instance_bounds {
    struct tt_pass *pass;
    struct instance_bound *items;
    size_t count, capacity;
};
int instances_load_bounds(struct tt_pass *pass, struct tt_str ns, struct instance_bounds *ret_all,
                          struct tt_err *err) TT_MUST_USE;

enum { INSTANCE_BOUNDS_MAX = 4 };
/* The strongest bounds of one instance. */
struct instance_decision {
    struct tt_scaling_bound bounds[INSTANCE_BOUNDS_MAX + 1];
    size_t count;
};
void instances_add_bound(struct instance_decision *decision, struct tt_scaling_bound bound);
/* Adds the bounds in `all` that name `target` to `decision` and resolves them, strongest first
 * (tt_scaling_resolve). Returns whether the instance should run: true unless the maximum is 0. */
bool instances_resolve(const struct instance_bounds *all, const struct tt_instance_ref *target,
                       struct instance_decision *decision);

#endif
