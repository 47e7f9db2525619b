#include "model/object/ready.h"

#include <stdio.h>

static bool is_seen(yyjson_val *root, char missing[TT_MISSING_SIZE])
{
    bool is_seen = tt_json_get_i64(root, "status.observedGeneration", 0) >=
                   tt_json_get_i64(root, "metadata.generation", 0);
    (void)snprintf(missing, TT_MISSING_SIZE, "%s", /* it fits */
                   is_seen ? "" : "the change has not been seen yet");
    return is_seen;
}

/* "1 of 3 pods are ready", unless they are all, or something else is missing already. */
static void count(char missing[TT_MISSING_SIZE], int64_t there, int64_t wanted, const char *what)
{
    if (missing[0] == '\0' && there < wanted) {
        (void)snprintf(missing, TT_MISSING_SIZE, "%lld of %lld pods are %s", (long long)there,
                       (long long)wanted, what);
    }
}

static bool is_deployment_ready(yyjson_val *deployment, char missing[TT_MISSING_SIZE])
{
    int64_t wanted = tt_json_get_i64(deployment, "spec.replicas", 1);
    int64_t updated = tt_json_get_i64(deployment, "status.updatedReplicas", 0);
    int64_t present = tt_json_get_i64(deployment, "status.replicas", 0);
    if (!is_seen(deployment, missing)) {
        return false;
    }
    count(missing, updated, wanted, "of the new template");
    if (missing[0] == '\0' && present > updated) {
        (void)snprintf(missing, TT_MISSING_SIZE, "%lld old pods have not ended yet",
                       (long long)(present - updated));
    }
    count(missing, tt_json_get_i64(deployment, "status.availableReplicas", 0), updated,
          "available");
    return missing[0] == '\0';
}

static bool is_replicaset_ready(yyjson_val *set, char missing[TT_MISSING_SIZE])
{
    if (is_seen(set, missing)) {
        count(missing, tt_json_get_i64(set, "status.readyReplicas", 0),
              tt_json_get_i64(set, "spec.replicas", 1), "ready");
    }
    return missing[0] == '\0';
}

/* With OnDelete pods get the new template when somebody deletes them: nothing waits for that. */
static bool is_rolling(yyjson_val *set)
{
    return !tt_str_eq_c(tt_json_get_str(set, "spec.updateStrategy.type"), "OnDelete");
}

static bool is_statefulset_ready(yyjson_val *set, char missing[TT_MISSING_SIZE])
{
    int64_t wanted = tt_json_get_i64(set, "spec.replicas", 1);
    int64_t kept = tt_json_get_i64(set, "spec.updateStrategy.rollingUpdate.partition", 0);
    if (is_seen(set, missing) && is_rolling(set)) {
        count(missing, tt_json_get_i64(set, "status.updatedReplicas", 0), wanted - kept,
              "of the new template");
    }
    return missing[0] == '\0' && is_replicaset_ready(set, missing);
}

static bool is_daemonset_ready(yyjson_val *set, char missing[TT_MISSING_SIZE])
{
    int64_t wanted = tt_json_get_i64(set, "status.desiredNumberScheduled", 0);
    if (is_seen(set, missing)) {
        count(missing, tt_json_get_i64(set, "status.updatedNumberScheduled", 0),
              is_rolling(set) ? wanted : 0, "of the new template");
        count(missing, tt_json_get_i64(set, "status.numberAvailable", 0), wanted, "available");
    }
    return missing[0] == '\0';
}

static yyjson_val *find_condition(yyjson_val *root, const char *type)
{
    yyjson_val *condition;
    size_t i, n;
    yyjson_arr_foreach(tt_json_get(root, "status.conditions"), i, n, condition)
    {
        if (tt_str_eq_c(tt_json_get_str(condition, "type"), type)) {
            return condition;
        }
    }
    return NULL;
}

static bool is_true(yyjson_val *condition)
{
    return tt_str_eq_c(tt_json_get_str(condition, "status"), "True");
}

/* Why work has ended without success; NULL when it has not. Jobs have a condition of its own for
 * that, Executions say it by Complete, which they have only at their end. */
static yyjson_val *find_failure(bool is_job, yyjson_val *work)
{
    yyjson_val *end = find_condition(work, is_job ? "Failed" : "Complete");
    return end != NULL && is_true(end) == is_job ? end : NULL;
}

static bool is_work_done(bool is_job, yyjson_val *work, char missing[TT_MISSING_SIZE])
{
    bool is_suspended = is_job && yyjson_is_true(tt_json_get(work, "spec.suspend"));
    yyjson_val *failure = find_failure(is_job, work);
    missing[0] = '\0';
    if (failure != NULL) {
        struct tt_str message = tt_json_get_str(failure, "message");
        (void)snprintf(missing, TT_MISSING_SIZE, "has failed: %.*s", /* may be cut */
                       TT_STR_ARG(message.len > 0 ? message : tt_json_get_str(failure, "reason")));
    } else if (!is_suspended && !is_true(find_condition(work, "Complete"))) {
        (void)snprintf(missing, TT_MISSING_SIZE, "has not completed");
    }
    return missing[0] == '\0';
}

static bool is_job_ready(yyjson_val *job, char missing[TT_MISSING_SIZE])
{
    return is_work_done(true, job, missing);
}

static bool is_execution_ready(yyjson_val *execution, char missing[TT_MISSING_SIZE])
{
    return is_work_done(false, execution, missing);
}

/* A controller tells how it is, by a condition Ready: all kinds of ours but these. */
static bool is_looked_after(struct tt_str group, struct tt_str kind)
{
    static const char *const others[] = {
        "Activity",     "Approval",          "Delivery",
        "Function",     "NetworkIsolation",  "StackRevision",
        "StateMachine", "StateMachineAlias", "StateMachineVersion",
        "Task",         "TerraformState",    "TerraformStateRevision"};
    for (size_t i = 0; i < sizeof others / sizeof others[0]; i++) {
        if (tt_str_eq_c(kind, others[i])) {
            return false;
        }
    }
    return tt_str_ends(group, TT_STR(".tutti.dev"));
}

static bool is_condition_true(bool is_ours, yyjson_val *root, char missing[TT_MISSING_SIZE])
{
    yyjson_val *condition = find_condition(root, "Ready");
    struct tt_str message = tt_json_get_str(condition, "message");
    missing[0] = '\0';
    if (condition == NULL) {
        (void)snprintf(missing, TT_MISSING_SIZE, "%s", is_ours ? "not looked at yet" : "");
    } else if (!is_true(condition)) {
        (void)snprintf(missing, TT_MISSING_SIZE, "%.*s",
                       TT_STR_ARG(message.len > 0 ? message : TT_STR("not ready")));
    } else if (is_ours && tt_json_get(root, "status.observedGeneration") != NULL) {
        return is_seen(root, missing); /* a Site, which only reports, has no such field */
    }
    return missing[0] == '\0';
}

bool tt_object_is_ready(struct tt_str group, struct tt_str kind, yyjson_val *root,
                        char ret_missing[TT_MISSING_SIZE])
{
    static const struct {
        const char *group, *kind; /* which objects */
        /* As tt_object_is_ready. */
        bool (*is_ready)(yyjson_val *root, char missing[TT_MISSING_SIZE]);
    } others[] = {{"apps", "Deployment", is_deployment_ready},
                  {"apps", "ReplicaSet", is_replicaset_ready},
                  {"apps", "StatefulSet", is_statefulset_ready},
                  {"apps", "DaemonSet", is_daemonset_ready},
                  {"batch", "Job", is_job_ready},
                  {"workflow.tutti.dev", "Execution", is_execution_ready}};
    for (size_t i = 0; i < sizeof others / sizeof others[0]; i++) {
        if (tt_str_eq_c(group, others[i].group) && tt_str_eq_c(kind, others[i].kind)) {
            return others[i].is_ready(root, ret_missing);
        }
    }
    return is_condition_true(is_looked_after(group, kind), root, ret_missing);
}

static bool is_job(struct tt_str group, struct tt_str kind)
{
    return tt_str_eq_c(group, "batch") && tt_str_eq_c(kind, "Job");
}

bool tt_kind_is_work(struct tt_str group, struct tt_str kind)
{
    return is_job(group, kind) ||
           (tt_str_eq_c(group, "workflow.tutti.dev") && tt_str_eq_c(kind, "Execution"));
}

bool tt_object_has_failed(struct tt_str group, struct tt_str kind, yyjson_val *root)
{
    return tt_kind_is_work(group, kind) && find_failure(is_job(group, kind), root) != NULL;
}
