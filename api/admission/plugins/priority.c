/* Resolves a pod's PriorityClass. The value is copied into the pod, so that the class can be
 * deleted later. A pod cannot specify a different value. */
#include "api/admission/plugin.h"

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
    return is_set ? TT_OK : TT_FAIL(err, TT_ETOOLARGE, "the pod is too large to set its priority");
}

const struct tt_admission_plugin admission_priority_plugin = {
    .name = "Priority",
    .resources = {ADMISSION_RESOURCE("", "pods")},
    .on_create = priority_create,
};
