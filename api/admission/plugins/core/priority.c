/* Resolves a pod's PriorityClass. The value is copied into the pod, so that the class can be
 * deleted later. A pod cannot specify a different value.
 *
 * A pod with a system priority preempts the pods of every namespace. Outside the system namespaces
 * it therefore needs a ResourceQuota for that class, as with Kubernetes' limitedResources.
 *
 * Any other class above the default priority needs such a quota, or a writer with the verb `use` on
 * the class. The TemplatePriority plugin applies this rule to pod templates (ADR 0367). */
#include "api/admission/plugins/core/priority.h"

#include "api/admission/capacity.h"
#include "api/admission/deputy.h"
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

/* Sets *ret_is_covered to whether a ResourceQuota in `ns` selects the class of `pod`. */
static int find_quota(struct tt_admission *admission, struct tt_str ns, yyjson_mut_val *pod,
                      bool *ret_is_covered, struct tt_err *err)
{
    const struct tt_object_ref quotas = {.resource = TT_STR("resourcequotas"), .ns = ns};
    struct quota_search search = {
        .admission = admission,
        .pod = {.resource = TT_STR("pods"), .root = admission_freeze(admission, pod)}};
    int r = admission_each(admission, &quotas, visit_quota, &search, err);
    *ret_is_covered = search.is_covered;
    return r;
}

/* Sets *ret_is_open to whether every user of `ns` may give `pod` its class: the class does not
 * exceed the default priority, or a quota selects it. */
static int find_open_grant(struct tt_admission *admission, struct tt_str ns, yyjson_mut_val *pod,
                           bool *ret_is_open, struct tt_err *err)
{
    yyjson_val *class = NULL, *fallback = NULL;
    int r = find_class(admission, tt_json_mut_get_str(pod, "spec.priorityClassName"), &class, err);
    if (r != TT_OK) {
        return r;
    }
    r = find_class(admission, TT_STR(""), &fallback, err);
    *ret_is_open = class != NULL &&
                   tt_json_get_i64(class, "value", 0) <= tt_json_get_i64(fallback, "value", 0);
    return r != TT_OK || *ret_is_open ? r : find_quota(admission, ns, pod, ret_is_open, err);
}

int admission_check_priority_use(struct tt_admission *admission, const struct tt_object *object,
                                 yyjson_mut_val *pod, struct tt_err *err)
{
    const struct tt_object_ref ref = {TT_STR("scheduling.k8s.io"), TT_STR("priorityclasses"),
                                      tt_object_namespace(object),
                                      tt_json_mut_get_str(pod, "spec.priorityClassName")};
    if (ref.name.len == 0 || tt_namespace_is_system(ref.ns) ||
        admission_writer_may(admission, "use", &ref)) {
        return TT_OK;
    }
    bool is_open = false;
    int r = find_open_grant(admission, ref.ns, pod, &is_open, err);
    if (r != TT_OK || is_open) {
        return r;
    }
    return TT_FAIL(err, TT_EFORBIDDEN,
                   "%s is forbidden: the PriorityClass \"%.*s\" is not granted in the namespace "
                   "%.*s; ask an administrator for a ResourceQuota that selects the class, or for "
                   "permission to use it",
                   admission_title(object, admission->arena), TT_STR_ARG(ref.name),
                   TT_STR_ARG(ref.ns));
}

void admission_warn_unlimited_class(const struct tt_admission *admission,
                                    const struct tt_object *object, struct tt_issues *warnings)
{
    yyjson_mut_val *pod = admission_pod_template(object);
    struct tt_str name = tt_json_mut_get_str(pod, "spec.priorityClassName");
    struct tt_str ns = tt_object_namespace(object);
    /* The write must not depend on what a warning reads. */
    struct tt_admission probe = {.version = admission->version, .arena = admission->arena};
    bool is_open = false;
    if (name.len > 0 && !tt_namespace_is_system(ns) &&
        tt_capacity_has_tenants(admission->version, ns) &&
        find_open_grant(&probe, ns, pod, &is_open, NULL) == TT_OK && !is_open) {
        tt_issues_add(warnings, TT_ISSUE_NOT_SUPPORTED, TT_STR(""),
                      "every user who may edit or scale this workload can use the PriorityClass "
                      "\"%.*s\" to preempt the pods of other namespaces; limit its use with a "
                      "ResourceQuota that selects the class",
                      TT_STR_ARG(name));
    }
}

static int check_class(struct tt_admission *admission, const struct tt_object *pod,
                       struct tt_err *err)
{
    struct tt_str name = tt_json_mut_get_str(pod->root, "spec.priorityClassName");
    struct tt_str ns = tt_object_namespace(pod);
    if (!tt_str_starts(name, TT_STR("system-")) || tt_namespace_is_system(ns)) {
        return admission_check_priority_use(admission, pod, pod->root, err);
    }
    bool is_covered = false;
    int r = find_quota(admission, ns, pod->root, &is_covered, err);
    if (r != TT_OK || is_covered) {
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
    return is_set ? check_class(admission, pod, err)
                  : TT_FAIL(err, TT_ETOOLARGE, "the pod is too large to set its priority");
}

int admission_leaves_priority_quota(struct tt_admission *admission, struct tt_str ns,
                                    yyjson_mut_val *pod, yyjson_mut_val *old, bool *ret_has_left,
                                    struct tt_err *err)
{
    static const char deadline[] = "spec.activeDeadlineSeconds", affinity[] = "spec.affinity";
    bool was_covered = false, is_covered = false;
    *ret_has_left = false;
    if (tt_json_mut_get_str(pod, "spec.priorityClassName").len == 0 ||
        (tt_json_equal(tt_json_mut_get(pod, deadline), tt_json_mut_get(old, deadline)) &&
         tt_json_equal(tt_json_mut_get(pod, affinity), tt_json_mut_get(old, affinity)))) {
        return TT_OK;
    }
    int r = find_quota(admission, ns, old, &was_covered, err);
    if (r != TT_OK || !was_covered) {
        return r;
    }
    r = find_quota(admission, ns, pod, &is_covered, err);
    *ret_has_left = !is_covered;
    return r;
}

static int priority_update(struct tt_admission *admission, struct tt_object *pod,
                           const struct tt_object *old, struct tt_err *err)
{
    bool has_left = false;
    int r = admission_leaves_priority_quota(admission, tt_object_namespace(pod), pod->root,
                                            old->root, &has_left, err);
    return r == TT_OK && has_left ? check_class(admission, pod, err) : r;
}

const struct tt_admission_plugin admission_priority_plugin = {
    .name = "Priority",
    .resources = {ADMISSION_RESOURCE("", "pods")},
    .on_create = priority_create,
    .on_update = priority_update,
};
