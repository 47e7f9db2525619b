/* Resolves a pod's PriorityClass. The value is copied into the pod, so that the class can be
 * deleted later. A pod cannot specify a different value.
 *
 * A pod with a system priority preempts the pods of every namespace. Outside the system namespaces
 * it therefore needs a ResourceQuota for that class, as with Kubernetes' limitedResources. */
#include "api/admission/plugin.h"
#include "model/kinds/core/quota_usage.h"
#include "model/kinds/core/system_namespace.h"

#define POLICY_DEFAULT "PreemptLowerPriority"

struct search {
    struct tt_admission *admission; /* borrowed */
    yyjson_val *class;              /* NULL if none was found */
};

/* Selects the lowest of several default classes, so that a misconfiguration raises no pod's
 * priority. */
static int visit_class(void *ctx, const struct tt_item *item, struct tt_err *err)
{
    struct search *search = ctx;
    yyjson_val *class = NULL;
    if (tt_str_find_str(item->value.bytes, TT_STR("\"globalDefault\":true")) < 0) {
        return TT_OK;
    }
    int r = admission_read(search->admission, item, &class, err);
    if (r == TT_OK && yyjson_is_true(yyjson_obj_get(class, "globalDefault")) &&
        (search->class == NULL ||
         tt_json_get_i64(class, "value", 0) < tt_json_get_i64(search->class, "value", 0))) {
        search->class = class;
    }
    return r;
}

static int find_class(struct tt_admission *admission, struct tt_str name, yyjson_val **ret_class,
                      struct tt_err *err)
{
    const struct tt_object_ref ref = {
        .group = TT_STR("scheduling.k8s.io"), .resource = TT_STR("priorityclasses"), .name = name};
    struct search search = {.admission = admission};
    if (name.len > 0) {
        return admission_find(admission, &ref, ret_class, err);
    }
    int r = admission_each(admission, &ref, visit_class, &search, err);
    *ret_class = search.class;
    return r;
}

struct quota_search {
    struct tt_admission *admission; /* borrowed */
    struct tt_quota_object pod;
    bool is_covered;
};

/* Reports whether the quota selects pods by the class that they have. NotIn does not count, because
 * it would grant a class that its author never named. */
static bool has_priority_scope(yyjson_val *quota)
{
    yyjson_val *item;
    size_t i, count;
    bool found = false;
    yyjson_arr_foreach(tt_json_get(quota, "spec.scopes"), i, count, item)
    {
        found |= yyjson_equals_str(item, "PriorityClass");
    }
    yyjson_arr_foreach(tt_json_get(quota, "spec.scopeSelector.matchExpressions"), i, count, item)
    {
        found |= tt_str_eq_c(tt_json_get_str(item, "scopeName"), "PriorityClass") &&
                 !tt_str_eq_c(tt_json_get_str(item, "operator"), "NotIn");
    }
    return found;
}

static int visit_quota(void *ctx, const struct tt_item *item, struct tt_err *err)
{
    struct quota_search *search = ctx;
    yyjson_val *quota = NULL;
    if (search->is_covered) {
        return TT_OK;
    }
    int r = admission_read(search->admission, item, &quota, err);
    search->is_covered =
        r == TT_OK && has_priority_scope(quota) && tt_quota_matches(quota, &search->pod);
    return r;
}

static int check_system_class(struct tt_admission *admission, const struct tt_object *pod,
                              struct tt_err *err)
{
    struct tt_str name = tt_json_mut_get_str(pod->root, "spec.priorityClassName");
    const struct tt_object_ref quotas = {.resource = TT_STR("resourcequotas"),
                                         .ns = tt_object_namespace(pod)};
    if (!tt_str_starts(name, TT_STR("system-")) || tt_namespace_is_system(quotas.ns)) {
        return TT_OK;
    }
    struct quota_search search = {
        .admission = admission,
        .pod = {.resource = TT_STR("pods"), .root = admission_freeze(admission, pod->root)}};
    int r = admission_each(admission, &quotas, visit_quota, &search, err);
    if (r != TT_OK || search.is_covered) {
        return r;
    }
    return TT_FAIL(err, TT_EFORBIDDEN,
                   "%s is forbidden: insufficient quota to match these scopes: [{PriorityClass In "
                   "[%.*s]}]; use another class, or ask an administrator for a ResourceQuota with "
                   "this scope",
                   admission_title(pod, admission->arena), TT_STR_ARG(name));
}

static int priority_create(struct tt_admission *admission, struct tt_object *pod,
                           struct tt_err *err)
{
    struct tt_str name = tt_json_mut_get_str(pod->root, "spec.priorityClassName");
    yyjson_mut_val *given = tt_json_mut_get(pod->root, "spec.priority");
    yyjson_val *class = NULL;
    int64_t number = 0;
    int r = find_class(admission, name, &class, err);
    if (r == TT_OK && class == NULL && name.len > 0) {
        return TT_FAIL(err, TT_EFORBIDDEN,
                       "%s is forbidden: no PriorityClass with name %.*s was found",
                       admission_title(pod, admission->arena), TT_STR_ARG(name));
    }
    int64_t value = tt_json_get_i64(class, "value", 0);
    struct tt_str policy = tt_json_get_str(class, "preemptionPolicy");
    if (r == TT_OK && given != NULL && (!tt_json_mut_to_i64(given, &number) || number != value)) {
        return TT_FAIL(err, TT_EFORBIDDEN,
                       "%s is forbidden: the integer value of priority (%lld) must not be provided "
                       "in pod spec; priority admission controller computed %lld from the given "
                       "PriorityClass name",
                       admission_title(pod, admission->arena), (long long)number, (long long)value);
    }
    if (r != TT_OK) {
        return r;
    }
    bool is_set =
        tt_json_set(pod->doc, pod->root, "spec.priority", yyjson_mut_sint(pod->doc, value)) &&
        tt_json_set_str(pod->doc, pod->root, "spec.preemptionPolicy",
                        policy.len > 0 ? policy : TT_STR(POLICY_DEFAULT)) &&
        (class == NULL || name.len > 0 ||
         tt_json_set_str(pod->doc, pod->root, "spec.priorityClassName",
                         tt_json_get_str(class, "metadata.name")));
    return is_set ? check_system_class(admission, pod, err)
                  : TT_FAIL(err, TT_ETOOLARGE, "the pod is too large to set its priority");
}

const struct tt_admission_plugin admission_priority_plugin = {
    .name = "Priority",
    .resources = {ADMISSION_RESOURCE("", "pods")},
    .on_create = priority_create,
};
