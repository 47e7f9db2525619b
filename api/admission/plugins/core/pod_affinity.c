/* Restricts affinity terms that select pods of other namespaces.
 *
 * Required anti-affinity also binds the pods that it selects, so one pod could make every other pod
 * unschedulable. Any such term also costs the scheduler work for every pod of the cluster. Outside
 * the system namespaces, the pod therefore needs a ResourceQuota with the scope
 * CrossNamespacePodAffinity, as with Kubernetes' limitedResources.
 *
 * A pod template needs the quota too, because a Placement can deliver the workload to a Kubernetes
 * site, which admits such pods by default (ADR 0886). */
#include "api/admission/deputy.h"
#include "api/admission/plugin.h"
#include "model/kinds/core/quota_usage.h"
#include "model/kinds/core/system_namespace.h"

#define SCOPE "CrossNamespacePodAffinity"

struct quota_search {
    struct tt_admission *admission; /* borrowed */
    struct tt_quota_object pod;
    bool is_covered;
};

/* Reports whether a term can select pods outside the namespace `ns`. */
static bool leaves_namespace(yyjson_mut_val *term, struct tt_str ns)
{
    yyjson_mut_val *names = yyjson_mut_obj_get(term, "namespaces");
    size_t count = yyjson_mut_arr_size(names);
    return yyjson_mut_obj_get(term, "namespaceSelector") != NULL || count > 1 ||
           (count == 1 && !tt_str_eq(tt_json_mut_str_of(yyjson_mut_arr_get_first(names)), ns));
}

static bool selects_other_namespaces(yyjson_mut_val *pod, struct tt_str ns)
{
    static const char *const lists[] = {
        "podAffinity.requiredDuringSchedulingIgnoredDuringExecution",
        "podAffinity.preferredDuringSchedulingIgnoredDuringExecution",
        "podAntiAffinity.requiredDuringSchedulingIgnoredDuringExecution",
        "podAntiAffinity.preferredDuringSchedulingIgnoredDuringExecution"};
    yyjson_mut_val *affinity = tt_json_mut_get(pod, "spec.affinity"), *term;
    size_t i, n;
    for (size_t k = 0; affinity != NULL && k < sizeof lists / sizeof lists[0]; k++) {
        yyjson_mut_val *list = tt_json_mut_get(affinity, lists[k]);
        yyjson_mut_arr_foreach(list, i, n, term)
        {
            /* A delivered manifest can have both forms, and the site drops the unknown one. */
            if (leaves_namespace(term, ns) ||
                leaves_namespace(yyjson_mut_obj_get(term, "podAffinityTerm"), ns)) {
                return true;
            }
        }
    }
    return false;
}

static bool has_affinity_scope(yyjson_val *quota)
{
    yyjson_val *item;
    size_t i, n;
    bool found = false;
    yyjson_arr_foreach(tt_json_get(quota, "spec.scopes"), i, n, item)
    {
        found |= yyjson_equals_str(item, SCOPE);
    }
    yyjson_arr_foreach(tt_json_get(quota, "spec.scopeSelector.matchExpressions"), i, n, item)
    {
        found |= tt_str_eq_c(tt_json_get_str(item, "scopeName"), SCOPE);
    }
    return found;
}

static int visit_quota(void *ctx, const struct tt_item *item, struct tt_err *err)
{
    struct quota_search *search = ctx;
    yyjson_val *quota = NULL;
    int r = admission_read(search->admission, item, &quota, err);
    search->is_covered |=
        r == TT_OK && has_affinity_scope(quota) && tt_quota_matches(quota, &search->pod);
    return r;
}

static bool is_pod(const struct tt_object *object)
{
    return tt_str_eq_c(object->kind->plural, "pods");
}

/* Sets *ret_is_granted to whether a pod or a workload's template needs no quota, or a quota with
 * the scope selects it. A template needs none if its writer could create that quota. */
static int find_grant(struct tt_admission *admission, const struct tt_object *object,
                      bool *ret_is_granted, struct tt_err *err)
{
    const struct tt_object_ref quotas = {.resource = TT_STR("resourcequotas"),
                                         .ns = tt_object_namespace(object)};
    yyjson_mut_val *pod = admission_pod_template(object);
    *ret_is_granted = !selects_other_namespaces(pod, quotas.ns) ||
                      tt_namespace_is_system(quotas.ns) ||
                      (!is_pod(object) && admission_writer_may(admission, "create", &quotas));
    if (*ret_is_granted) {
        return TT_OK;
    }
    struct quota_search search = {
        .admission = admission,
        .pod = {.resource = TT_STR("pods"), .root = admission_freeze(admission, pod)}};
    int r = admission_each(admission, &quotas, visit_quota, &search, err);
    *ret_is_granted = search.is_covered;
    return r;
}

static int pod_affinity_create(struct tt_admission *admission, struct tt_object *object,
                               struct tt_err *err)
{
    bool is_granted = false;
    int r = find_grant(admission, object, &is_granted, err);
    if (r != TT_OK || is_granted) {
        return r;
    }
    return TT_FAIL(err, TT_EFORBIDDEN,
                   "%s is forbidden: insufficient quota to match these scopes: [{" SCOPE
                   " Exists []}]; remove namespaces and namespaceSelector from its affinity terms, "
                   "or ask an administrator for a ResourceQuota with this scope",
                   admission_title(object, admission->arena));
}

/* Checks the object again if its affinity changes. Also checks a pod that gains a deadline, because
 * it leaves quotas with the scope NotTerminating. A pod whose quota has been removed has none to
 * leave. */
static int pod_affinity_update(struct tt_admission *admission, struct tt_object *object,
                               const struct tt_object *old, struct tt_err *err)
{
    static const char deadline[] = "spec.activeDeadlineSeconds", affinity[] = "spec.affinity";
    if (!tt_json_equal(tt_json_mut_get(admission_pod_template(object), affinity),
                       tt_json_mut_get(admission_pod_template(old), affinity))) {
        return pod_affinity_create(admission, object, err);
    }
    if (!is_pod(object) || tt_json_mut_get(old->root, deadline) != NULL ||
        tt_json_mut_get(object->root, deadline) == NULL) {
        return TT_OK;
    }
    bool was_granted = false;
    int r = find_grant(admission, old, &was_granted, err);
    return r == TT_OK && was_granted ? pod_affinity_create(admission, object, err) : r;
}

const struct tt_admission_plugin admission_pod_affinity_plugin = {
    .name = "CrossNamespacePodAffinity",
    .resources = {ADMISSION_RESOURCE("", "pods"), ADMISSION_RESOURCE("", "replicationcontrollers"),
                  ADMISSION_RESOURCE("apps", "*"), ADMISSION_RESOURCE("batch", "*")},
    .on_create = pod_affinity_create,
    .on_update = pod_affinity_update,
};
