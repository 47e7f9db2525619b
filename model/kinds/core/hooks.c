/* The hooks of the core kinds; see model/kinds/area.h. */
#include "model/kinds/core/hooks.h"

#include "model/kinds/core/normalize.h"
#include "model/kinds/network/namespace_domain.h"

static const struct tt_field_warning node_warnings[] = {
    {"spec.configSource", NULL, TT_WARN_NO_EFFECT},
    {.path = NULL},
};

static const struct tt_field_warning service_warnings[] = {
    {"spec.ipFamilyPolicy", "RequireDualStack", TT_WARN_NO_EFFECT},
    {"spec.trafficDistribution", NULL, TT_WARN_NO_EFFECT},
    {.path = NULL},
};

static const struct tt_field_warning service_account_warnings[] = {
    {"secrets", NULL, TT_WARN_NO_EFFECT},
    {.path = NULL},
};

static const struct tt_field_alias event_field_aliases[] = {
    {"regarding", "involvedObject"},
    {"note", "message"},
    {"reportingController", "reportingComponent"},
    {"deprecatedSource", "source"},
    {"deprecatedFirstTimestamp", "firstTimestamp"},
    {"deprecatedLastTimestamp", "lastTimestamp"},
    {"deprecatedCount", "count"},
    {NULL, NULL},
};

static const struct tt_storage_alias event_alias = {
    .version = {"v1", 2},
    .stored_version = {"v1", 2},
    .fields = event_field_aliases,
};

enum { DEFAULT_POD_GRACE_SECONDS = 30, GRACE_SECONDS_MAX = 10 * 365 * 86400 };

/* Returns the grace period for deleting a pod. It is capped because it becomes a stored
 * timestamp. */
static int64_t pod_grace_seconds(const struct tt_object *pod, int64_t requested)
{
    struct tt_str phase = tt_json_mut_get_str(pod->root, "status.phase");
    if (tt_json_mut_get_str(pod->root, "spec.nodeName").len == 0 ||
        tt_str_eq_c(phase, "Succeeded") || tt_str_eq_c(phase, "Failed")) {
        return 0; /* not running on any node */
    }
    int64_t grace = requested >= 0
                        ? requested
                        : tt_json_mut_get_i64(pod->root, "spec.terminationGracePeriodSeconds",
                                              DEFAULT_POD_GRACE_SECONDS);
    return grace < GRACE_SECONDS_MAX ? grace : GRACE_SECONDS_MAX;
}

/* Reports whether the namespace still has spec.finalizers, which remain until its content is
 * deleted. */
static bool namespace_has_finalizers(const struct tt_object *ns)
{
    return yyjson_mut_arr_size(tt_json_mut_get(ns->root, "spec.finalizers")) > 0;
}

static bool namespace_set_terminating(struct tt_object *ns)
{
    return tt_json_set_str(ns->doc, ns->root, "status.phase", TT_STR("Terminating"));
}

static const char *const protected_namespaces[] = {"default", "kube-system", "kube-public", NULL};

static void warn_domain(struct tt_issues *issues, yyjson_mut_val *root)
{
    struct tt_str name = tt_json_mut_get_str(root, "metadata.name");
    if (tt_namespace_is_common_domain(name)) {
        tt_issues_add(issues, TT_ISSUE_NOT_SUPPORTED, TT_STR("metadata.name"),
                      "metadata.name: a Service in this namespace can receive the traffic of all "
                      "pods to a host such as example.%.*s; choose a name that is not a DNS "
                      "domain, such as team-%.*s, unless you trust the namespace's users",
                      TT_STR_ARG(name), TT_STR_ARG(name));
    }
}

static const char *const protected_priorities[] = {"system-cluster-critical",
                                                   "system-node-critical", NULL};

static const struct tt_kind_hooks kinds[] = {
    {TT_KIND("", "Pod", "pods"),
     .strategy = {.agents = TT_AGENT_PODS,
                  .grace_seconds = pod_grace_seconds,
                  .normalize = kinds_normalize_pod},
     .stack_rejection = "use a Deployment to create pods"},
    {TT_KIND("coordination.k8s.io", "Lease", "leases"), .strategy.agents = TT_AGENT_LEASE},
    {TT_KIND("", "Node", "nodes"), .strategy.agents = TT_AGENT_NODE, .warnings = node_warnings,
     .stack_rejection = "agents register nodes; start an agent to add one"},
    {TT_KIND("", "Secret", "secrets"), .strategy = {.agents = TT_AGENT_REFERENCED,
                                                    .is_encrypted = true,
                                                    .normalize = kinds_normalize_secret}},
    {TT_KIND("", "ConfigMap", "configmaps"), .strategy.agents = TT_AGENT_REFERENCED},
    {TT_KIND("", "Event", "events"), .strategy.agents = TT_AGENT_EVENTS,
     .stack_rejection = "events are records, not desired state; omit them"},
    {TT_KIND("events.k8s.io", "Event", "events"), .storage_alias = &event_alias,
     .stack_rejection = "events are records, not desired state; omit them"},
    {TT_KIND("", "Namespace", "namespaces"),
     .strategy = {.protected_names = protected_namespaces,
                  .blocks_removal = namespace_has_finalizers,
                  .set_terminating = namespace_set_terminating},
     .warn = warn_domain,
     .stack_rejection = "create the namespace outside the Stack, with tuttictl apply"},
    {TT_KIND("scheduling.k8s.io", "PriorityClass", "priorityclasses"),
     .strategy.protected_names = protected_priorities},
    {TT_KIND("", "ResourceQuota", "resourcequotas"), .strategy.containment = TT_CONTAINMENT_ANY},
    {TT_KIND("node.k8s.io", "RuntimeClass", "runtimeclasses"), .strategy.agents = TT_AGENT_READER},
    {TT_KIND("", "Service", "services"), .strategy.agents = TT_AGENT_READER,
     .warnings = service_warnings},
    {TT_KIND("", "ServiceAccount", "serviceaccounts"), .strategy.agents = TT_AGENT_TOKENS,
     .warnings = service_account_warnings},
};

static const struct tt_rule *const validators[] = {
    kinds_validate_core,      kinds_validate_container,
    kinds_validate_pod,       kinds_validate_quota,
    kinds_validate_resources, kinds_validate_scheduling,
    kinds_validate_volume,    NULL,
};

const struct tt_area kinds_area_core = {
    .kinds = kinds,
    .kind_count = sizeof kinds / sizeof kinds[0],
    .validators = validators,
    .cells = kinds_cells_core,
};
