/* Applies a pod's RuntimeClass to the pod: its scheduling constraints and its overhead. */
#include "api/admission/plugin.h"

static int merge_selector(const struct tt_admission *admission, struct tt_object *pod,
                          yyjson_val *selector, struct tt_err *err)
{
    yyjson_mut_val *merged = tt_json_mut_get(pod->root, "spec.nodeSelector");
    yyjson_val *key;
    yyjson_val *value;
    size_t i, n;
    if (merged == NULL && yyjson_obj_size(selector) > 0) {
        merged = yyjson_mut_obj(pod->doc);
        if (!tt_json_set(pod->doc, pod->root, "spec.nodeSelector", merged)) {
            return TT_FAIL(err, TT_ETOOLARGE, "the request is too large");
        }
    }
    yyjson_obj_foreach(selector, i, n, key, value)
    {
        struct tt_str name = tt_json_str_of(key);
        struct tt_str existing = tt_json_mut_str_of(tt_json_member(merged, name));
        if (existing.ptr != NULL && !tt_str_eq(existing, tt_json_str_of(value))) {
            return TT_FAIL(err, TT_EFORBIDDEN,
                           "%s is forbidden: conflict: runtimeClass.scheduling.nodeSelector[%.*s] "
                           "= %.*s; pod.spec.nodeSelector[%.*s] = %.*s",
                           admission_title(pod, admission->arena), TT_STR_ARG(name),
                           TT_STR_ARG(tt_json_str_of(value)), TT_STR_ARG(name),
                           TT_STR_ARG(existing));
        }
        if (!tt_json_put_str(pod->doc, merged, name, tt_json_str_of(value))) {
            return TT_FAIL(err, TT_ETOOLARGE, "the request is too large");
        }
    }
    return TT_OK;
}

static bool append_tolerations(struct tt_object *pod, yyjson_val *tolerations)
{
    yyjson_mut_val *list = tt_json_mut_get(pod->root, "spec.tolerations");
    yyjson_val *toleration;
    size_t i, n;
    bool ok = true;
    if (list == NULL && yyjson_arr_size(tolerations) > 0) {
        list = yyjson_mut_arr(pod->doc);
        ok = tt_json_set(pod->doc, pod->root, "spec.tolerations", list);
    }
    yyjson_arr_foreach(tolerations, i, n, toleration)
    {
        ok = ok && yyjson_mut_arr_append(list, yyjson_val_mut_copy(pod->doc, toleration));
    }
    return ok;
}

/* Only the RuntimeClass may define the pod's overhead. */
static int set_overhead(const struct tt_admission *admission, struct tt_object *pod,
                        yyjson_val *fixed, struct tt_err *err)
{
    yyjson_mut_val *own = tt_json_mut_get(pod->root, "spec.overhead");
    yyjson_mut_val *overhead = fixed != NULL ? yyjson_val_mut_copy(pod->doc, fixed) : NULL;
    if (yyjson_mut_obj_size(own) > 0 && !tt_json_equal(own, overhead)) {
        return TT_FAIL(err, TT_EFORBIDDEN,
                       "%s is forbidden: pod rejected: Pod's Overhead doesn't match RuntimeClass's "
                       "defined Overhead",
                       admission_title(pod, admission->arena));
    }
    return overhead == NULL || tt_json_set(pod->doc, pod->root, "spec.overhead", overhead)
               ? TT_OK
               : TT_FAIL(err, TT_ETOOLARGE, "the request is too large");
}

static int runtime_class_create(struct tt_admission *admission, struct tt_object *pod,
                                struct tt_err *err)
{
    const struct tt_object_ref ref = {.group = TT_STR("node.k8s.io"),
                                      .resource = TT_STR("runtimeclasses"),
                                      .name =
                                          tt_json_mut_get_str(pod->root, "spec.runtimeClassName")};
    yyjson_val *class = NULL;
    int r = ref.name.len > 0 ? admission_find(admission, &ref, &class, err) : TT_OK;
    if (r == TT_OK && ref.name.len > 0 && class == NULL) {
        return TT_FAIL(err, TT_EFORBIDDEN,
                       "%s is forbidden: pod rejected: RuntimeClass \"%.*s\" not found",
                       admission_title(pod, admission->arena), TT_STR_ARG(ref.name));
    }
    if (r == TT_OK) {
        r = set_overhead(admission, pod, tt_json_get(class, "overhead.podFixed"), err);
    }
    if (r == TT_OK) {
        r = merge_selector(admission, pod, tt_json_get(class, "scheduling.nodeSelector"), err);
    }
    return r != TT_OK || append_tolerations(pod, tt_json_get(class, "scheduling.tolerations"))
               ? r
               : TT_FAIL(err, TT_ETOOLARGE, "the request is too large");
}

const struct tt_admission_plugin admission_runtime_class_plugin = {
    .name = "RuntimeClass",
    .resources = {ADMISSION_RESOURCE("", "pods")},
    .on_create = runtime_class_create,
};
