/* Deletes the victims of a preemption, within a bounded time if a tenant controls them (ADR 0583).
 *
 * Ownership: borrows the pass and the scheduler cache.
 * Thread: the engine's loop.
 * Errors: those of a pass. */
#ifndef RECONCILER_CONTAINERS_SCHEDULER_VICTIM_H
#define RECONCILER_CONTAINERS_SCHEDULER_VICTIM_H

#include "reconciler/containers/scheduler/cache.h"

enum { VICTIM_GRACE_SECONDS_MAX = 30 }; /* of an untrusted victim; the default of a pod */

/* Reports whether `victim` is in a namespace with tenants other than `preemptor_ns`. */
bool victim_is_untrusted(const struct tt_pass *pass, const struct pod_info *victim,
                         struct tt_str preemptor_ns);
/* Adds the graceful deletion of a bound pod, and sets its DisruptionTarget condition. Caps the
 * grace period of an untrusted victim, and force-deletes one that cannot be updated. */
int victim_evict(struct tt_pass *pass, struct pod_info *victim, const struct tt_view *preemptor,
                 struct tt_err *err) TT_MUST_USE;
/* Reports whether a terminating pod has no more than an untrusted victim's grace period left. */
bool victim_ends_soon(const struct tt_pass *pass, const struct pod_info *pod);
/* Reports whether an untrusted pod of lower priority ends soon on the nominated node. */
bool victim_is_awaited(const struct tt_pass *pass, const struct pod_info *preemptor);
/* Updates the deadline of an untrusted pod of lower priority after its grace period, and reports
 * whether it has passed. Returns false for any other pod. */
bool victim_update_overdue(const struct tt_pass *pass, struct pod_info *pod,
                           const struct pod_info *preemptor);
/* Force-deletes an overdue pod. */
int victim_remove_overdue(struct tt_pass *pass, struct pod_info *pod,
                          struct tt_err *err) TT_MUST_USE;

#endif
