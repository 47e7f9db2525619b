/* The part of a Schedule's pass that handles its `aws` and `providerField` targets.
 *
 * Ownership: borrows; everything else is in the pass's arena.
 * Thread: the engine's loop.
 * Errors: those of the pass. A target that fails is reported in the condition InstancesReady. */
#ifndef RECONCILER_COST_INSTANCES_H
#define RECONCILER_COST_INSTANCES_H

#include "model/cost/price.h"
#include "reconciler/engine/deputy.h"

struct instances_input {
    struct tt_pass *pass;
    const struct tt_view *schedule;
    struct tt_identity *identity; /* NULL: the Schedule may not act, and lists nothing */
    const struct tt_prices *prices;
    bool is_open;       /* a window is open */
    uint64_t change_ms; /* when it next closes or opens; 0: not within a year */
};
/* Starts and stops the instances, and sets status.instances in `object`, the edited Schedule. */
int instances_sync(const struct instances_input *input, struct tt_object *object,
                   struct tt_err *err) TT_MUST_USE;
/* Records the AWS instances in the Schedule's stored status in the ledger, and closes the accounts
 * of those that `object` no longer lists. Call it last, because it may fill the pass. */
int instances_record(const struct instances_input *input, const struct tt_object *object,
                     struct tt_err *err) TT_MUST_USE;

#endif
