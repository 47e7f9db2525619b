/* Evaluates a Job's pod failure policy, success policy and backoff. All functions are pure.
 *
 * Ownership: arguments are borrowed.
 * Thread: any.
 * Errors: none. */
#ifndef RECONCILER_CONTAINERS_WORKLOADS_JOB_POLICY_H
#define RECONCILER_CONTAINERS_WORKLOADS_JOB_POLICY_H

#include "reconciler/containers/workloads/indexes.h"
#include "reconciler/engine/pass.h"

enum job_failure_action { JOB_COUNT, JOB_IGNORE, JOB_FAIL_INDEX, JOB_FAIL };
/* Returns the action of the first spec.podFailurePolicy rule that matches a failed pod, or
 * JOB_COUNT. */
enum job_failure_action job_match_failure_policy(yyjson_val *spec, const struct tt_view *pod);
/* Returns the latest finish time of the pod's containers (not init containers) in Unix
 * milliseconds, or the pod's creation time if none has terminated. Ignores times that a wrong clock
 * has dated in the future, and returns 0 if none remains. */
uint64_t job_pod_ended_ms(const struct tt_view *pod, uint64_t now_ms);
/* Returns the delay after this many consecutive failures: 0 for none, then 10 s, doubling up to 10
 * min. */
uint64_t job_backoff_ms(size_t failures);
/* Reports whether `done`, the succeeded indexes of a Job, satisfies any rule of its
 * spec.successPolicy. Returns false if it has no such policy or the scratch `arena` is full. */
bool job_has_succeeded(yyjson_val *spec, const struct indexes *done, struct tt_arena *arena);

#endif
