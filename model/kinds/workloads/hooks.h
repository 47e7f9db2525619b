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
extern const struct cell_rendering kinds_cells_workloads[];
extern const struct tt_storage_alias kinds_autoscaler_v1;

/* The hooks of struct tt_readiness. */
bool kinds_deployment_is_ready(yyjson_val *deployment, char missing[TT_MISSING_SIZE]);
bool kinds_replicaset_is_ready(yyjson_val *set, char missing[TT_MISSING_SIZE]);
bool kinds_statefulset_is_ready(yyjson_val *set, char missing[TT_MISSING_SIZE]);
bool kinds_daemonset_is_ready(yyjson_val *set, char missing[TT_MISSING_SIZE]);
bool kinds_job_is_ready(yyjson_val *job, char missing[TT_MISSING_SIZE]);
yyjson_val *kinds_job_failure(yyjson_val *job);

#endif
