/* The node autoscaler sizes the ServerPools whose members are nodes, and drains their nodes. It
 * runs in the scheduler's controller, because it simulates placements on the scheduler's cache
 * (ADR 0383). It writes a pool's status.nodeAutoscaling, on which the pool controller acts.
 *
 * Ownership: borrows the cache during a call, and leaves its pods and nodes unchanged.
 * Thread: the engine's loop.
 * Errors: those of a pass. */
#ifndef RECONCILER_CONTAINERS_AUTOSCALER_AUTOSCALER_H
#define RECONCILER_CONTAINERS_AUTOSCALER_AUTOSCALER_H

#include "model/cost/price.h"
#include "reconciler/containers/scheduler/cache.h"

struct default_quotas;

struct autoscaler {
    struct tt_pass *pass;           /* borrowed */
    struct sched_cache *cache;      /* borrowed */
    const struct tt_prices *prices; /* borrowed */
    struct default_quotas *quotas;  /* borrowed; only autoscaler_reconcile needs it */
};

/* Enqueues the keys that a change affects, all longer than one character: that of a ServerPool
 * whose members run the agent, of a member's Node or of a deleted Server. Sets *has_pools once it
 * sees an autoscaled pool; from then on, a change to any pool, Node or pod also enqueues a scale-up
 * check after one second. */
void autoscaler_observe(bool *has_pools, const struct tt_change *change,
                        const struct tt_object_ref *ref, struct tt_observer *observer);
/* Reconciles a key from autoscaler_observe: "NAMESPACE/NAME" labels, drains and consolidates the
 * nodes of that pool, "node:NAME" deletes the Node of a deleted member, and "grow" adds members for
 * unschedulable pods. */
int autoscaler_reconcile(const struct autoscaler *scaler, struct tt_str key,
                         struct tt_err *err) TT_MUST_USE;

#endif
