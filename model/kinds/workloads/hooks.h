/* Declares what the files of this folder contribute to the table in hooks.c.
 *
 * Ownership: all tables are static and immutable.
 * Thread: any.
 * Errors: none. */
#ifndef MODEL_KINDS_WORKLOADS_HOOKS_H
#define MODEL_KINDS_WORKLOADS_HOOKS_H

#include "model/kinds/area.h"

extern const struct tt_rule kinds_validate_workload[];
extern const struct tt_rule kinds_validate_batch[];
extern const struct tt_rule kinds_validate_autoscaler[];
extern const struct cell_rendering kinds_cells_workloads[];
extern const struct tt_storage_alias kinds_autoscaler_v1;

/* Reports whether a Deployment's latest generation has been observed, at least the desired number
 * of pods (tt_scaling_replicas) are up to date, all of those are available, and no old pods remain.
 * Writes the reason to `missing` if not, and "" otherwise. */
bool kinds_deployment_is_ready(yyjson_val *deployment, char missing[TT_MISSING_SIZE]);
/* Reports whether a ReplicaSet's latest generation has been observed and at least the desired
 * number of pods (tt_scaling_replicas) are ready, and if not writes why to `missing`. */
bool kinds_replicaset_is_ready(yyjson_val *set, char missing[TT_MISSING_SIZE]);
/* Reports whether a StatefulSet's latest generation has been observed, at least the desired number
 * of pods (tt_scaling_replicas) are ready, and those from the partition upwards are up to date (not
 * required with OnDelete). Writes the reason to `missing` if not, and "" otherwise. */
bool kinds_statefulset_is_ready(yyjson_val *set, char missing[TT_MISSING_SIZE]);
/* Reports whether a DaemonSet's latest generation has been observed and
 * status.desiredNumberScheduled pods are available and, except with OnDelete, up to date. Writes
 * the reason to `missing` if not, and "" otherwise. */
bool kinds_daemonset_is_ready(yyjson_val *set, char missing[TT_MISSING_SIZE]);
/* Reports whether a Job has completed or is suspended, and has not failed. Writes the reason to
 * `missing` if not, and "" otherwise. */
bool kinds_job_is_ready(yyjson_val *job, char missing[TT_MISSING_SIZE]);
/* Returns the Job's Failed condition if its status is True, otherwise NULL. */
yyjson_val *kinds_job_failure(yyjson_val *job);

struct cell;
/* Appends the Reference table cell of a HorizontalPodAutoscaler: its spec.scaleTargetRef, as
 * "KIND/NAME". */
void kinds_autoscaler_reference(struct cell *cell);
/* Appends the Targets table cell of a HorizontalPodAutoscaler: the current and target values of its
 * first metrics, such as "cpu: 40%/80%", and the number of further metrics. */
void kinds_autoscaler_targets(struct cell *cell);

#endif
