/* Maintains the reservations of nodes (model/kinds/workloads/node_reservation.h). A preemption or a
 * binding to a contested node creates the reservation, and a periodic key lowers or removes it.
 *
 * Ownership: borrows the pass and the scheduler cache.
 * Thread: the engine's loop.
 * Errors: those of a pass. */
#ifndef RECONCILER_CONTAINERS_SCHEDULER_RESERVATION_H
#define RECONCILER_CONTAINERS_SCHEDULER_RESERVATION_H

#include "reconciler/containers/scheduler/cache.h"

#define RESERVATIONS_KEY "*reservations" /* no object has this name */

/* Marks a node as contested if a tenant creates or resizes a pod on it, and enqueues
 * RESERVATIONS_KEY if necessary. Call it after the cache has applied the change of the pod. */
void reservations_observe(const struct sched_cache *cache, const struct tt_change *change,
                          struct tt_observer *observer);
/* Adds a write that reserves the node for `priority`, unless it is reserved for at least that
 * priority or the pass already writes its reservation. */
int reservation_raise(struct tt_pass *pass, const struct node_info *node, int64_t priority,
                      struct tt_err *err) TT_MUST_USE;
/* Reconciles RESERVATIONS_KEY: updates all reservations from the nominations, and removes overdue
 * victims. Requeues the key while a reservation or a nomination exists. */
int reservations_reconcile(struct tt_pass *pass, const struct sched_cache *cache,
                           struct tt_err *err) TT_MUST_USE;
/* Prepares the binding of a pod to its nominated node or to a contested one: reserves the node for
 * a few more seconds, because an agent admits the pods that it receives together in any order. Sets
 * *ret_must_wait if the pass must commit a new reservation before the binding. */
int reservation_hold(struct tt_pass *pass, struct node_info *node, const struct pod_info *pod,
                     bool *ret_must_wait, struct tt_err *err) TT_MUST_USE;

#endif
