/* Readiness of the workload kinds. */
#include "model/kinds/workloads/hooks.h"

#include "model/cost/scaling.h"
#include "model/object/condition.h"

#include <stdio.h>

/* Sets missing to a message such as "1 of 3 pods are ready" if actual < desired, unless missing is
 * already set. */
static void report_shortfall(char missing[TT_MISSING_SIZE], int64_t actual, int64_t desired,
                             const char *what)
{
    if (missing[0] == '\0' && actual < desired) {
        (void)snprintf(missing, TT_MISSING_SIZE, "%lld of %lld pods are %s", (long long)actual,
                       (long long)desired, what);
    }
}

bool kinds_deployment_is_ready(yyjson_val *deployment, char missing[TT_MISSING_SIZE])
{
    int64_t desired = tt_scaling_replicas(deployment);
    int64_t updated = tt_json_get_i64(deployment, "status.updatedReplicas", 0);
    int64_t present = tt_json_get_i64(deployment, "status.replicas", 0);
    if (!ready_is_observed(deployment, missing)) {
        return false;
    }
    report_shortfall(missing, updated, desired, "up to date");
    if (missing[0] == '\0' && present > updated) {
        (void)snprintf(missing, TT_MISSING_SIZE, "%lld old pods are pending termination",
                       (long long)(present - updated));
    }
    report_shortfall(missing, tt_json_get_i64(deployment, "status.availableReplicas", 0), updated,
                     "available");
    return missing[0] == '\0';
}

bool kinds_replicaset_is_ready(yyjson_val *set, char missing[TT_MISSING_SIZE])
{
    if (ready_is_observed(set, missing)) {
        report_shortfall(missing, tt_json_get_i64(set, "status.readyReplicas", 0),
                         tt_scaling_replicas(set), "ready");
    }
    return missing[0] == '\0';
}

/* Reports whether updates roll out automatically. With OnDelete, pods are updated only when they
 * are deleted, so readiness does not wait for that. */
static bool is_rolling(yyjson_val *set)
{
    return !tt_str_eq_c(tt_json_get_str(set, "spec.updateStrategy.type"), "OnDelete");
}

bool kinds_statefulset_is_ready(yyjson_val *set, char missing[TT_MISSING_SIZE])
{
    int64_t desired = tt_scaling_replicas(set);
    int64_t partition = tt_json_get_i64(set, "spec.updateStrategy.rollingUpdate.partition", 0);
    if (ready_is_observed(set, missing) && is_rolling(set)) {
        report_shortfall(missing, tt_json_get_i64(set, "status.updatedReplicas", 0),
                         desired - partition, "up to date");
    }
    return missing[0] == '\0' && kinds_replicaset_is_ready(set, missing);
}

bool kinds_daemonset_is_ready(yyjson_val *set, char missing[TT_MISSING_SIZE])
{
    int64_t desired = tt_json_get_i64(set, "status.desiredNumberScheduled", 0);
    if (ready_is_observed(set, missing)) {
        report_shortfall(missing, tt_json_get_i64(set, "status.updatedNumberScheduled", 0),
                         is_rolling(set) ? desired : 0, "up to date");
        report_shortfall(missing, tt_json_get_i64(set, "status.numberAvailable", 0), desired,
                         "available");
    }
    return missing[0] == '\0';
}

yyjson_val *kinds_job_failure(yyjson_val *job)
{
    yyjson_val *failed = tt_condition_find(job, "Failed");
    return ready_is_true(failed) ? failed : NULL;
}

/* A suspended Job is not expected to run, so it is ready unless it has failed. */
bool kinds_job_is_ready(yyjson_val *job, char missing[TT_MISSING_SIZE])
{
    yyjson_val *failure = kinds_job_failure(job);
    if (failure == NULL && yyjson_is_true(tt_json_get(job, "spec.suspend"))) {
        missing[0] = '\0';
        return true;
    }
    return ready_is_complete(job, failure, missing);
}
