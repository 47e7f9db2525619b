/* Maintains the reservations (model/kinds/workloads/node_reservation.h) of the nodes with untrusted
 * victims, and of joining nodes. A preemption or the node autoscaler creates the reservation,
 * and a periodic key lowers or removes it.
 *
 * Ownership: borrows the pass and the scheduler cache.
 * Thread: the engine's loop.
 * Errors: those of a pass. */
#ifndef RECONCILER_CONTAINERS_SCHEDULER_RESERVATION_H
#define RECONCILER_CONTAINERS_SCHEDULER_RESERVATION_H

#include "reconciler/containers/scheduler/cache.h"

#define RESERVATIONS_KEY "*reservations" /* no object has this name */

enum { RESERVATIONS_PERIOD_MS = 1000 };

/* Adds a write that reserves the node for `priority`, unless it is reserved for at least that
 * priority or the pass already writes its reservation. */
int reservation_raise(struct tt_pass *pass, struct tt_str node, int64_t priority,
                      struct tt_err *err) TT_MUST_USE;
/* Reconciles RESERVATIONS_KEY: updates all reservations from the nominations, and removes overdue
 * victims. Always requeues the key. */
int reservations_reconcile(struct tt_pass *pass, const struct sched_cache *cache,
                           struct tt_err *err) TT_MUST_USE;
/* Keeps the node's reservation for some seconds, so that it outlasts the binding. An agent admits
 * the pods that it receives together in any order. */
void reservation_renew(const struct tt_pass *pass, struct node_info *node, int64_t priority);
/* Keeps the pods that tenants bind directly off the node `name`, which need not exist yet, unless
 * their priority is positive. The reservation ends with the node's nominations (nominations.h). */
int reservation_add_joining(struct tt_pass *pass, const struct sched_cache *cache,
                            struct tt_str name, struct tt_err *err) TT_MUST_USE;
/* Returns the priority for which the node is reserved, or TT_NOT_RESERVED. */
int64_t reservation_get(const struct tt_pass *pass, struct tt_str node);

#endif
