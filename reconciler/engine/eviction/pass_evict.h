/* Evicts pods from a pass, under the same rules as the eviction subresource.
 *
 * Ownership: as in pass.h.
 * Thread: the engine's loop.
 * Errors: those of a pass. */
#ifndef RECONCILER_ENGINE_EVICTION_PASS_EVICT_H
#define RECONCILER_ENGINE_EVICTION_PASS_EVICT_H

#include "reconciler/engine/pass.h"

/* Reports whether the pod has no deletion protection and its PodDisruptionBudget, if any, allows an
 * eviction now. Several budgets forbid it; none applies to a pending, finished or terminating pod.
 * Ignores the evictions that this pass has already added. */
bool tt_pass_may_evict(struct tt_pass *pass, const struct tt_view *pod);
/* Adds the graceful deletion of the pod to the pass and charges its PodDisruptionBudget. Adds no
 * write and sets *ret_is_evicted to false if the pod may not be evicted or is already terminating,
 * or if the pass has already charged that budget or has no room to charge another. */
int tt_pass_evict(struct tt_pass *pass, const struct tt_view *pod, bool *ret_is_evicted,
                  struct tt_err *err) TT_MUST_USE;

#endif
