/* Checks a pod's resize against the LimitRanges and the size of its node. The scheduler reserves
 * the new requests at once, so a resize that can never fit would block the node for others.
 * Also maintains TT_HELD_SIZES_ANNOTATION, which clients cannot set or remove. */
#include "api/admission/plugin.h"
#include "api/admission/plugins/core/limits.h"
#include "model/kinds/autoscaling/pod_size.h"
#include "model/kinds/core/quota_usage.h"

enum { HELD_SIZE_MAX = 256 << 10 }; /* the limit of all annotations */

static int check_node(struct tt_admission *admission, const struct tt_object *pod,
                      struct tt_err *err)
{
    const struct tt_object_ref ref = {.resource = TT_STR("nodes"),
                                      .name = tt_json_mut_get_str(pod->root, "spec.nodeName")};
    struct tt_str key = ref.name.len > 0 ? admission_key(admission, &ref) : TT_STR("");
    const struct tt_item *node = key.len > 0 ? tt_version_get(admission->version, key) : NULL;
    yyjson_doc *doc = NULL;
    if (node == NULL || tt_json_read(admission->arena, node->value.bytes, &doc, NULL) != TT_OK) {
        return TT_OK;
    }
    yyjson_val *allocatable = tt_json_get(yyjson_doc_get_root(doc), "status.allocatable");
    yyjson_val *spec = admission_freeze(admission, yyjson_mut_obj_get(pod->root, "spec"));
    for (enum tt_resource i = 0; i < TT_RESOURCES; i++) {
        const char *name = tt_resource_name(i);
        struct tt_str text = tt_json_get_str(allocatable, name);
        struct tt_quantity requested, capacity;
        char amount[TT_QUANTITY_TEXT_SIZE];
        if (tt_pod_amount(spec, "requests", tt_str_c(name), &requested) &&
            tt_quantity_parse(text, &capacity) && tt_quantity_cmp(&requested, &capacity) > 0) {
            return TT_FAIL(err, TT_EFORBIDDEN,
                           "%s is forbidden: node didn't have enough allocatable resources: %s, "
                           "requested: %.*s, allocatable: %.*s",
                           admission_title(pod, admission->arena), name,
                           (int)tt_quantity_format(&requested, amount), amount, TT_STR_ARG(text));
        }
    }
    return TT_OK;
}

static int resize_create(struct tt_admission *admission, struct tt_object *pod, struct tt_err *err)
{
    (void)admission; /* the pod suffices */
    return tt_object_annotate(pod, TT_STR(TT_HELD_SIZES_ANNOTATION), TT_STR(""), err);
}

static int resize_update(struct tt_admission *admission, struct tt_object *pod,
                         const struct tt_object *old, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf held;
    tt_buf_init(&held, HELD_SIZE_MAX);
    tt_pod_held_sizes(pod->root, old->root, &held);
    int r = tt_buf_ok(&held)
                ? tt_object_annotate(pod, TT_STR(TT_HELD_SIZES_ANNOTATION), tt_buf_view(&held), err)
                : TT_TOO_LARGE(err, "the request");
    if (r != TT_OK || !tt_pod_is_resized(pod->root, old->root)) {
        return r;
    }
    r = admission_check_limits(admission, pod, err);
    return r != TT_OK ? r : check_node(admission, pod, err);
}

const struct tt_admission_plugin admission_resize_plugin = {
    .name = "PodResize",
    .resources = {ADMISSION_RESOURCE("", "pods")},
    .on_create = resize_create,
    .on_update = resize_update,
};
