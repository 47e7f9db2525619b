/* Restricts affinity terms that select pods of other namespaces.
 *
 * Required anti-affinity also binds the pods that it selects, so one pod could make every other pod
 * unschedulable. Any such term also costs the scheduler work for every pod of the cluster. Outside
 * the system namespaces, the pod therefore needs a ResourceQuota with the scope
 * CrossNamespacePodAffinity, as with Kubernetes' limitedResources. */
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

static bool selects_other_namespaces(const struct tt_object *pod)
{
    static const char *const lists[] = {
        "podAffinity.requiredDuringSchedulingIgnoredDuringExecution",
        "podAffinity.preferredDuringSchedulingIgnoredDuringExecution",
        "podAntiAffinity.requiredDuringSchedulingIgnoredDuringExecution",
        "podAntiAffinity.preferredDuringSchedulingIgnoredDuringExecution"};
    yyjson_mut_val *affinity = tt_json_mut_get(pod->root, "spec.affinity"), *term;
    size_t i, n;
    for (size_t k = 0; affinity != NULL && k < sizeof lists / sizeof lists[0]; k++) {
        yyjson_mut_val *list = tt_json_mut_get(affinity, lists[k]);
        yyjson_mut_arr_foreach(list, i, n, term)
        {
            yyjson_mut_val *weighted = yyjson_mut_obj_get(term, "podAffinityTerm");
            if (leaves_namespace(weighted != NULL ? weighted : term, tt_object_namespace(pod))) {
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

/* Sets *ret_is_granted to whether `pod` needs no quota, or a quota with the scope selects it. */
static int find_grant(struct tt_admission *admission, const struct tt_object *pod,
                      bool *ret_is_granted, struct tt_err *err)
{
    const struct tt_object_ref quotas = {.resource = TT_STR("resourcequotas"),
                                         .ns = tt_object_namespace(pod)};
    *ret_is_granted = !selects_other_namespaces(pod) || tt_namespace_is_system(quotas.ns);
    if (*ret_is_granted) {
        return TT_OK;
    }
    struct quota_search search = {
        .admission = admission,
        .pod = {.resource = TT_STR("pods"), .root = admission_freeze(admission, pod->root)}};
    int r = admission_each(admission, &quotas, visit_quota, &search, err);
    *ret_is_granted = search.is_covered;
    return r;
}

static int pod_affinity_create(struct tt_admission *admission, struct tt_object *pod,
                               struct tt_err *err)
{
    bool is_granted = false;
    int r = find_grant(admission, pod, &is_granted, err);
    if (r != TT_OK || is_granted) {
        return r;
    }
    return TT_FAIL(err, TT_EFORBIDDEN,
                   "%s is forbidden: insufficient quota to match these scopes: [{" SCOPE
                   " Exists []}]; remove namespaces and namespaceSelector from its affinity terms, "
                   "or ask an administrator for a ResourceQuota with this scope",
                   admission_title(pod, admission->arena));
}

/* Checks a pod that gains a deadline again, because it leaves quotas with the scope
 * NotTerminating. A pod whose quota has been removed has none to leave. */
static int pod_affinity_update(struct tt_admission *admission, struct tt_object *pod,
                               const struct tt_object *old, struct tt_err *err)
{
    static const char deadline[] = "spec.activeDeadlineSeconds";
    if (tt_json_mut_get(old->root, deadline) != NULL ||
        tt_json_mut_get(pod->root, deadline) == NULL) {
        return TT_OK;
    }
    bool was_granted = false;
    int r = find_grant(admission, old, &was_granted, err);
    return r == TT_OK && was_granted ? pod_affinity_create(admission, pod, err) : r;
}

const struct tt_admission_plugin admission_pod_affinity_plugin = {
    .name = "CrossNamespacePodAffinity",
    .resources = {ADMISSION_RESOURCE("", "pods")},
    .on_create = pod_affinity_create,
    .on_update = pod_affinity_update,
};
