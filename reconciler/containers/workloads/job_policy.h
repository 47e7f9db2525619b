/* What the end of a pod means for its Job: apart from all objects but the pod and the Job's spec.
 *
 * Pure. Ownership: borrows. Thread: any. Errors: none. */
#ifndef RECONCILER_CONTAINERS_WORKLOADS_JOB_POLICY_H
#define RECONCILER_CONTAINERS_WORKLOADS_JOB_POLICY_H

#include "reconciler/containers/workloads/indexes.h"
#include "reconciler/engine/pass.h"

enum job_verdict { JOB_COUNT, JOB_IGNORE, JOB_FAIL_INDEX, JOB_FAIL };
/* Of a pod that failed, by spec.podFailurePolicy: the first rule that fits. */
enum job_verdict job_judge(yyjson_val *spec, const struct tt_view *pod);
/* When its last container ended; when it was made, if none ever ran. */
uint64_t job_pod_ended_ms(const struct tt_view *pod);
/* How long after its newest failure a Job waits, which has failed so often in a row: 10 s, 20 s, …
 * 10 min. */
uint64_t job_backoff_ms(size_t failures);
/* Does spec.successPolicy say that these indexes are enough? */
bool job_has_succeeded(yyjson_val *spec, const struct indexes *done, struct tt_arena *arena);

#endif
