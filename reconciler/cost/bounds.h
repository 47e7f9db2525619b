/* Writes the ScalingBounds that an object owns, such as those of a Schedule.
 *
 * Ownership: everything is in the pass's arena.
 * Thread: the engine's loop.
 * Errors: those of the pass. */
#ifndef RECONCILER_COST_BOUNDS_H
#define RECONCILER_COST_BOUNDS_H

#include "model/cost/instances.h"
#include "model/cost/scaling.h"
#include "reconciler/engine/pass.h"

/* Timers use the monotonic clock, so a pass that waits for a wall time polls for clock steps. */
enum { BOUNDS_POLL_MS = 5000 };

/* The bound of one owner on one target, both in the same namespace. */
struct bound_slot {
    const struct tt_view *owner;
    struct tt_instance_ref target; /* of an object, only the kind and the name */
    struct tt_str name;
    const struct tt_item *item;     /* NULL if the bound does not exist */
    struct tt_scaling_bound stored; /* without its texts; unbounded if it does not exist */
};
/* Reads into *ret_slot the ScalingBound that `owner` keeps on the object of this kind with the name
 * `target`. A missing bound yields TT_OK and a slot that bounds_put can create it from.
 * Peeks at the bound, so that a tenant's large bounds cannot make the pass fail. */
int bounds_get(struct tt_pass *pass, const struct tt_view *owner,
               const struct tt_scaling_kind *kind, struct tt_str target,
               struct bound_slot *ret_slot, struct tt_err *err) TT_MUST_USE;
/* Reads into *ret_slot the ScalingBound that `owner` keeps on `target`, such as an AWS instance or
 * a provider's resource that a Schedule selects. A missing bound yields TT_OK, with
 * ret_slot->item NULL. */
int bounds_get_instance(struct tt_pass *pass, const struct tt_view *owner,
                        const struct tt_instance_ref *target, struct bound_slot *ret_slot,
                        struct tt_err *err) TT_MUST_USE;
/* Reads the slot's bound, which must exist, into the pass's arena for an update. Returns TT_EBUSY
 * if the pass must commit first. */
int bounds_edit(struct tt_pass *pass, const struct bound_slot *slot, struct tt_view *ret_view,
                struct tt_object *ret_object, struct tt_err *err) TT_MUST_USE;
/* Creates or updates the slot's bound, as pass->deputy, unless it already equals `bound`. Deletes
 * the stored bound instead, for the next pass to create it again, if it has another owner or would
 * lose the source Safety. A rejected write yields TT_OK, a warning Event and a requeue.
 * Returns TT_EBUSY if the pass must commit first. Invalidates a peeked view. */
int bounds_put(struct tt_pass *pass, const struct bound_slot *slot,
               const struct tt_scaling_bound *bound, struct tt_err *err) TT_MUST_USE;
/* Calls each(ctx, bound) like tt_pass_each for the ScalingBounds that `owner` controls. */
int bounds_each(struct tt_pass *pass, const struct tt_view *owner,
                int (*each)(void *ctx, const struct tt_view *bound, struct tt_err *err), void *ctx,
                struct tt_err *err) TT_MUST_USE;
/* Adds the deletion of each ScalingBound that `owner` controls and whose name (bound_slot.name) is
 * not in `names`. Sorts `names` in place. */
int bounds_prune(struct tt_pass *pass, const struct tt_view *owner, struct tt_str *names,
                 size_t count, struct tt_err *err) TT_MUST_USE;

/* Returns the spec of the ScalingBound in `view`, with `name` set and, if it has a controller,
 * `owner` set to "KIND/NAME". The result borrows from the view and the pass's arena. */
struct tt_scaling_bound bounds_read(struct tt_pass *pass, const struct tt_view *view);
/* Builds a JSON array in `doc` with one ResolvedBound (name, owner, source, reason, until,
 * overruled, min, max) per bound, in the given order. Does not resolve conflicts between them.
 * Returns NULL if the arena is full. */
yyjson_mut_val *bounds_build_resolved(struct tt_pass *pass, yyjson_mut_doc *doc,
                                      const struct tt_scaling_bound *bounds, size_t count);

/* Returns the formatted text in the pass's arena, truncated to 512 bytes, or "" if the arena is
 * full. */
struct tt_str bounds_text(struct tt_pass *pass, const char *fmt, ...) TT_PRINTF(2, 3);
/* Returns a wall time as RFC 3339 text, or "" for 0. */
struct tt_str bounds_time(struct tt_pass *pass, uint64_t ms);
/* Sets `max` in the JSON object `value` unless the bound has no maximum, and `min` unless it is 0
 * and the bound has a maximum. Returns `value`, or NULL if it is NULL or the arena is full. */
yyjson_mut_val *bounds_with_limits(yyjson_mut_doc *doc, yyjson_mut_val *value,
                                   const struct tt_scaling_bound *bound);
/* Requeues the pass no later than the wall time `at_ms`, unless that has passed. The delay is
 * at most BOUNDS_POLL_MS. */
void bounds_requeue_at(struct tt_pass *pass, uint64_t at_ms);

#endif
