/* Removes the allocation gates of pods with spec.nodeName and of resized pods (ADR 0618). Under a
 * default quota, a gate remains while the requests would take the headroom (ADR 0685).
 *
 * Ownership: borrows.
 * Thread: the engine's loop.
 * Errors: those of a pass. */
#ifndef RECONCILER_CONTAINERS_SCHEDULER_GATE_H
#define RECONCILER_CONTAINERS_SCHEDULER_GATE_H

#include "reconciler/containers/scheduler/default_quota.h"

/* Reports whether the pod has requests that the agent does not allocate without an approval. */
bool gate_needs_approval(const struct tt_view *pod);
/* Reads the requests of such a pod before its resize. Returns false if the pod is new. */
bool gate_get_approved(const struct tt_view *pod, int64_t *ret_cpu_milli, int64_t *ret_memory);
/* Enqueues the changed pod `ref` if it may have a gate. */
void gate_observe(const struct tt_change *change, const struct tt_object_ref *ref,
                  struct tt_observer *observer);
/* Reports whether gate_observe enqueued `key`. */
bool gate_is_key(struct tt_str key);
/* Removes the gate of the key's pod, or records an Event and requeues the key. */
int gate_reconcile(struct default_quotas *quotas, const struct autoscaler *scaler,
                   struct tt_str key, struct tt_err *err) TT_MUST_USE;

#endif
