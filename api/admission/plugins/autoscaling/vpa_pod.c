/* Gives new pods the requests of their VerticalPodAutoscaler's rollout. A pod whose new size would
 * violate a LimitRange keeps its own. */
#include "api/admission/plugin.h"
#include "api/admission/plugins/core/limits.h"
#include "model/kinds/autoscaling/vpa.h"
#include "model/kinds/core/pod_slots.h"
#include "model/object/condition.h"

struct search {
    struct tt_admission *admission;
    const struct tt_object *pod;
    struct tt_str stem;   /* a prefix of the name of the pod's workload */
    yyjson_val *metadata; /* of the pod; NULL until needed */
    yyjson_val *vpa;      /* the result, or NULL */
};

/* Parses only likely candidates. The write does not depend on the VPA, whose status changes often:
 * the controller resizes a pod that got outdated requests. */
static int find_vpa(void *ctx, const struct tt_item *item, struct tt_err *err)
{
    struct search *search = ctx;
    yyjson_doc *doc = NULL;
    if (search->vpa != NULL || tt_str_find_str(item->value.bytes, search->stem) < 0 ||
        tt_str_find_str(item->value.bytes, TT_STR("\"rollout\":")) < 0) {
        return TT_OK;
    }
    int r = tt_json_read(search->admission->arena, item->value.bytes, &doc, err);
    if (r != TT_OK) {
        return r;
    }
    if (search->metadata == NULL) {
        search->metadata =
            admission_freeze(search->admission, yyjson_mut_obj_get(search->pod->root, "metadata"));
    }
    yyjson_val *vpa = yyjson_doc_get_root(doc);
    struct tt_str reason = tt_json_get_str(tt_condition_find(vpa, "Ready"), "reason");
    if (tt_vpa_is_active(vpa) && tt_json_get(vpa, "status.rollout") != NULL &&
        !tt_str_eq_c(reason, "Paused") && tt_vpa_owns(vpa, search->metadata)) {
        search->vpa = vpa;
    }
    return TT_OK;
}

/* Returns the name of the pod's controller without its last hyphenated part, or "". */
static struct tt_str stem_of(const struct tt_object *pod)
{
    yyjson_mut_val *owner;
    size_t i, n;
    yyjson_mut_arr_foreach(tt_json_mut_get(pod->root, "metadata.ownerReferences"), i, n, owner)
    {
        if (yyjson_mut_is_true(yyjson_mut_obj_get(owner, "controller"))) {
            struct tt_str name = tt_json_mut_get_str(owner, "name");
            const char *hyphen = name.len > 0 ? memrchr(name.ptr, '-', name.len) : NULL;
            return hyphen != NULL ? tt_str_head(name, (size_t)(hyphen - name.ptr)) : name;
        }
    }
    return TT_STR("");
}

static bool size_containers(struct tt_object *pod, yyjson_val *vpa)
{
    yyjson_val *rollout = tt_json_get(vpa, "status.rollout");
    bool is_applied = tt_str_eq_c(tt_json_get_str(rollout, "phase"), "Applied");
    yyjson_val *list = yyjson_obj_get(rollout, is_applied ? "requests" : "previous");
    yyjson_mut_val *container;
    size_t i, n;
    bool ok = true;
    yyjson_mut_arr_foreach(tt_json_mut_get(pod->root, "spec.containers"), i, n, container)
    {
        struct tt_str name = tt_json_mut_get_str(container, "name");
        yyjson_val *amounts = yyjson_obj_get(tt_vpa_entry(list, name), "requests");
        const int64_t requests[] = {tt_amount_of(TT_CPU, amounts),
                                    tt_amount_of(TT_MEMORY, amounts)};
        const struct tt_size base = tt_size_of_mut(container);
        const struct tt_size size = tt_vpa_size(tt_vpa_policy(vpa, name), &base, requests);
        ok = ok && tt_vpa_set_size(pod->doc, container, &size);
    }
    return ok;
}

static int pod_create(struct tt_admission *admission, struct tt_object *pod, struct tt_err *err)
{
    if (yyjson_mut_arr_size(tt_json_mut_get(pod->root, "spec.containers")) >
        TT_POD_CONTAINERS_MAX) {
        return TT_OK; /* validation rejects the pod; each container would search the policies */
    }
    const struct tt_object_ref vpas = {.group = TT_STR(TT_VPA_GROUP),
                                       .resource = TT_STR(TT_VPA_RESOURCE),
                                       .ns = tt_object_namespace(pod)};
    struct search search = {.admission = admission, .pod = pod, .stem = stem_of(pod)};
    int r = search.stem.len > 0 ? admission_each(admission, &vpas, find_vpa, &search, err) : TT_OK;
    if (r != TT_OK || search.vpa == NULL) {
        return r;
    }
    yyjson_mut_val *original =
        tt_json_copy(pod->doc, tt_json_mut_get(pod->root, "spec.containers"));
    if (original == NULL) {
        return TT_OK; /* validation reports this */
    }
    if (!size_containers(pod, search.vpa) ||
        (admission_check_limits(admission, pod, NULL) != TT_OK &&
         !tt_json_set(pod->doc, pod->root, "spec.containers", original))) {
        return TT_TOO_LARGE(err, "the request");
    }
    (void)tt_json_remove_path(pod->root, "status.qosClass"); /* recomputed from the new amounts */
    return tt_object_default(pod, err);
}

const struct tt_admission_plugin admission_vpa_pod_plugin = {
    .name = "VerticalPodAutoscalerPods",
    .resources = {ADMISSION_RESOURCE("", "pods")},
    .on_create = pod_create,
};
