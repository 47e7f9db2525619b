/* Confines the pods of a namespace to the nodes that its annotation selects, like Kubernetes'
 * PodNodeSelector, and keeps tenants off the dedicated nodes of other namespaces. See ADR 0569.
 *
 * The scheduler enforces both rules for the pods that it binds. This plugin enforces them for a pod
 * that bypasses the scheduler with spec.nodeName. */
#include "api/admission/capacity.h"
#include "api/admission/plugin.h"
#include "api/admission/plugins/site/hub_tenants.h"
#include "model/kinds/core/dedicated_node.h"
#include "model/kinds/core/system_namespace.h"
#include "model/object/selector.h"

enum { SCRATCH_CHUNK = 8 << 10, SCRATCH_MAX = 64 << 20 };

/* Adds `labels` to the pod's spec.nodeSelector. The message is that of Kubernetes. */
static int merge_selector(const struct tt_admission *admission, struct tt_object *pod,
                          yyjson_mut_val *labels, struct tt_err *err)
{
    yyjson_mut_val *merged = tt_json_mut_get(pod->root, "spec.nodeSelector"), *key, *value;
    size_t i, n;
    if (!yyjson_mut_is_obj(merged)) {
        return tt_json_set(pod->doc, pod->root, "spec.nodeSelector", labels)
                   ? TT_OK
                   : TT_TOO_LARGE(err, "the pod");
    }
    yyjson_mut_obj_foreach(labels, i, n, key, value)
    {
        yyjson_mut_val *own = tt_json_member(merged, tt_json_mut_str_of(key));
        if (own != NULL && !tt_json_equal(own, value)) {
            return TT_FAIL(err, TT_EFORBIDDEN,
                           "%s is forbidden: pod node label selector conflicts with its namespace "
                           "node label selector",
                           admission_title(pod, admission->arena));
        }
        if (!tt_json_put_str(pod->doc, merged, tt_json_mut_str_of(key),
                             tt_json_mut_str_of(value))) {
            return TT_TOO_LARGE(err, "the pod");
        }
    }
    return TT_OK;
}

/* Checks the node `name` against the namespace's `selector`, which may be empty. Adds no compare,
 * because a later change of the node's labels does not affect its pods either. */
static int check_node(struct tt_admission *admission, const struct tt_object *pod,
                      struct tt_str name, struct tt_str selector, struct tt_err *err)
{
    const struct tt_object_ref ref = {.resource = TT_STR("nodes"), .name = name};
    struct tt_str key = admission_key(admission, &ref);
    const struct tt_item *item = key.len > 0 ? tt_version_get(admission->version, key) : NULL;
    TT_AUTO(tt_arena) scratch = tt_arena_new(SCRATCH_CHUNK, SCRATCH_MAX);
    const struct tt_label_selector *parsed = NULL;
    yyjson_doc *doc = NULL;
    int r = tt_label_selector_parse(scratch, selector, &parsed, err);
    if (r == TT_OK && item != NULL) {
        r = tt_json_read(scratch, item->value.bytes, &doc, err);
    }
    if (r != TT_OK) {
        return TT_WRAP(err, r, "check spec.nodeName");
    }
    yyjson_val *node = yyjson_doc_get_root(doc);
    if (!tt_label_selector_imatch(parsed, tt_json_get(node, "metadata.labels"))) {
        return TT_FAIL(err, TT_EFORBIDDEN,
                       "%s is forbidden: spec.nodeName must name a node that matches the "
                       "namespace's node selector %.*s",
                       admission_title(pod, admission->arena), TT_STR_ARG(selector));
    }
    /* The node could register as a dedicated node of another namespace. */
    if (node == NULL && !tt_capacity_is_administrator(admission)) {
        return TT_FAIL(err, TT_EFORBIDDEN,
                       "%s is forbidden: node \"%.*s\" does not exist; in a namespace with "
                       "tenants, spec.nodeName must name a registered node",
                       admission_title(pod, admission->arena), TT_STR_ARG(name));
    }
    if (!tt_node_accepts(tt_node_dedicated_to(node), tt_object_namespace(pod))) {
        return TT_FAIL(err, TT_EFORBIDDEN,
                       "%s is forbidden: node \"%.*s\" is dedicated to another namespace; remove "
                       "spec.nodeName, or name another node",
                       admission_title(pod, admission->arena), TT_STR_ARG(name));
    }
    return TT_OK;
}

/* Needs no compare for the Namespace, because every create has one. */
static int pod_node_selector_create(struct tt_admission *admission, struct tt_object *pod,
                                    struct tt_err *err)
{
    struct tt_str ns = tt_object_namespace(pod);
    struct tt_str node = tt_json_mut_get_str(pod->root, "spec.nodeName");
    struct tt_str selector =
        tt_namespace_annotation(admission->version, ns, TT_STR(TT_NODE_SELECTOR_ANNOTATION));
    if (selector.len > 0) {
        yyjson_mut_val *labels = tt_label_set_parse(pod->doc, selector);
        int r = labels != NULL
                    ? merge_selector(admission, pod, labels, err)
                    : TT_FAIL(err, TT_EFORBIDDEN,
                              "%s is forbidden: an administrator must correct the namespace's "
                              "annotation " TT_NODE_SELECTOR_ANNOTATION,
                              admission_title(pod, admission->arena));
        if (r != TT_OK) {
            return r;
        }
    }
    return node.len > 0 && (selector.len > 0 || admission_has_tenants(admission, pod))
               ? check_node(admission, pod, node, selector, err)
               : TT_OK;
}

const struct tt_admission_plugin admission_pod_node_selector_plugin = {
    .name = "PodNodeSelector",
    .resources = {ADMISSION_RESOURCE("", "pods")},
    .on_create = pod_node_selector_create,
};
