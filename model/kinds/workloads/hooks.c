/* The hooks of the workloads kinds; see model/kinds/area.h. */
#include "model/kinds/workloads/hooks.h"

#define NO_SPREAD                                                                                  \
    "has no effect: a DaemonSet runs a pod on every eligible node, regardless of other pods"

static const struct tt_field_warning daemon_set_warnings[] = {
    {"spec.template.spec.affinity.podAffinity", NULL, NO_SPREAD},
    {"spec.template.spec.affinity.podAntiAffinity", NULL, NO_SPREAD},
    {"spec.template.spec.topologySpreadConstraints", NULL, NO_SPREAD},
    {.path = NULL},
};

static const struct tt_field_warning stateful_set_warnings[] = {
    {"spec.volumeClaimTemplates.spec.accessModes", "ReadWriteOncePod", TT_WARN_NO_RWOP},
    {"spec.volumeClaimTemplates.spec.dataSource", NULL, TT_WARN_NO_EFFECT},
    {"spec.volumeClaimTemplates.spec.dataSourceRef", NULL, TT_WARN_NO_EFFECT},
    {"spec.volumeClaimTemplates.spec.volumeAttributesClassName", NULL, TT_WARN_NO_EFFECT},
    {"spec.volumeClaimTemplates.spec.volumeMode", "Block", TT_WARN_NO_START},
    {"spec.volumeClaimTemplates.spec.resources.limits", NULL, TT_WARN_NO_LIMIT},
    {.path = NULL},
};

static const struct tt_kind_hooks kinds[] = {
    {TT_KIND("apps", "DaemonSet", "daemonsets"), .readiness.is_ready = kinds_daemonset_is_ready,
     .warnings = daemon_set_warnings},
    {TT_KIND("apps", "Deployment", "deployments"), .readiness.is_ready = kinds_deployment_is_ready},
    {TT_KIND("autoscaling", "HorizontalPodAutoscaler", "horizontalpodautoscalers"),
     .storage_alias = &kinds_autoscaler_v1},
    {TT_KIND("batch", "Job", "jobs"),
     .readiness = {.is_ready = kinds_job_is_ready, .find_failure = kinds_job_failure}},
    {TT_KIND("apps", "ReplicaSet", "replicasets"), .readiness.is_ready = kinds_replicaset_is_ready},
    {TT_KIND("apps", "StatefulSet", "statefulsets"),
     .readiness.is_ready = kinds_statefulset_is_ready, .warnings = stateful_set_warnings},
};

static const struct tt_rule *const validators[] = {kinds_validate_workload, kinds_validate_batch,
                                                   kinds_validate_autoscaler, NULL};

const struct tt_area kinds_area_workloads = {
    .kinds = kinds,
    .kind_count = sizeof kinds / sizeof kinds[0],
    .validators = validators,
    .cells = kinds_cells_workloads,
};
