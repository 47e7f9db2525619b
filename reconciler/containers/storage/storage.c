/* Reads validated objects. An unknown access mode is ignored. */
#include "reconciler/containers/storage/storage.h"

#include "lib/json/build.h"
#include "lib/json/find.h"
#include "model/kinds/core/dedicated_node.h"
#include "model/kinds/storage/volume.h"
#include "model/object/selector.h"
#include "reconciler/containers/pods.h"
#include "reconciler/containers/storage/claim_cache.h"
#include "reconciler/engine/pass_capacity.h"

enum { SCRATCH_CHUNK = 8 << 10 };

static unsigned modes_of(yyjson_val *list)
{
    static const char *const mode_names[] = {"ReadWriteOnce", "ReadOnlyMany", "ReadWriteMany",
                                             "ReadWriteOncePod"};
    unsigned modes = 0;
    yyjson_val *mode;
    size_t i, n;
    yyjson_arr_foreach(list, i, n, mode)
    {
        for (unsigned k = 0; k < sizeof mode_names / sizeof mode_names[0]; k++) {
            modes |= tt_str_eq_c(tt_json_str_of(mode), mode_names[k]) ? 1u << k : 0;
        }
    }
    return modes;
}

struct storage storage_read(const struct tt_view *view, const char *size)
{
    yyjson_val *spec = yyjson_obj_get(view->root, "spec");
    struct tt_quantity quantity = {.nano = 0};
    (void)tt_quantity_parse(tt_json_get_str(spec, size), &quantity); /* validated by the API */
    return (struct storage){.class = tt_json_find_str(view->item->value.bytes, TT_STR("spec"),
                                                      TT_STR("storageClassName")),
                            .size = quantity.nano,
                            .modes = modes_of(yyjson_obj_get(spec, "accessModes")),
                            .is_block = tt_str_eq_c(tt_json_get_str(spec, "volumeMode"), "Block")};
}

bool storage_fits(const struct storage *request, const struct storage *capacity)
{
    return tt_str_eq(request->class, capacity->class) && request->size <= capacity->size &&
           request->is_block == capacity->is_block && (request->modes & ~capacity->modes) == 0 &&
           (request->node.len == 0 || capacity->node.len == 0 ||
            tt_str_eq(request->node, capacity->node));
}

yyjson_mut_val *storage_claim_ref(yyjson_mut_doc *doc, const struct claim *claim)
{
    return TT_JSON_BUILD(doc, "{kind: %, namespace: %, name: %, uid: %, apiVersion: %}",
                         TT_IN("PersistentVolumeClaim"), TT_IN(claim->ns), TT_IN(claim->name),
                         TT_IN(claim->uid), TT_IN("v1"));
}

yyjson_mut_val *storage_node_affinity(yyjson_mut_doc *doc, struct tt_str node)
{
    yyjson_mut_val *expression =
        TT_JSON_BUILD(doc, "{key: %, operator: %, values: [%]}", TT_IN("kubernetes.io/hostname"),
                      TT_IN("In"), TT_IN(node));
    return TT_JSON_BUILD(doc, "{required: {nodeSelectorTerms: [{matchExpressions: [%]}]}}",
                         TT_IN(expression));
}

/* Reports whether a pod of `ns` may name the node (ADR 0569). */
static bool may_use_node(const struct tt_pass *pass, struct tt_str ns, yyjson_val *node)
{
    struct tt_str text = tt_pass_node_selector(pass, ns);
    TT_AUTO(tt_arena) scratch = tt_arena_new(SCRATCH_CHUNK, TT_PASS_ARENA_MAX);
    const struct tt_label_selector *selector = NULL;
    return !tt_pass_has_tenants(pass, ns) ||
           (tt_node_accepts(tt_node_dedicated_to(node), ns) &&
            tt_label_selector_parse(scratch, text, &selector, NULL) == TT_OK &&
            tt_label_selector_imatch(selector, tt_json_get(node, "metadata.labels")));
}

/* Only an agent can release a provisioned volume, so one on an unknown node would outlive its
 * namespace. A volume also keeps the autoscaler from removing its node. */
int storage_check_node(struct tt_pass *pass, const struct claim *claim, struct tt_err *err)
{
    const struct tt_object_ref ref = {.resource = TT_STR("nodes"), .name = claim->request.node};
    struct tt_view node;
    int r = tt_pass_get(pass, &ref, &node, err);
    if (r != TT_OK || (node.item != NULL && may_use_node(pass, claim->ns, node.root))) {
        return r;
    }
    return TT_FAIL(err, TT_EINVALID,
                   "node \"%.*s\" %s: remove the annotation " TT_VOLUME_SELECTED_NODE,
                   TT_STR_ARG(tt_utf8_head(ref.name, 253)),
                   node.item == NULL ? "does not exist" : "is not available to this namespace");
}

struct tt_str storage_previous_namespace(const struct tt_view *volume)
{
    return tt_json_str_of(yyjson_obj_get(tt_json_get(volume->root, "metadata.annotations"),
                                         TT_VOLUME_PREVIOUS_NAMESPACE));
}

int storage_mark_unused(struct tt_pass *pass, const struct tt_item *volume,
                        const struct claim *claim, struct tt_err *err)
{
    struct tt_view view;
    struct tt_object object;
    int r = tt_pass_view(pass, volume, &view, err);
    if (r == TT_OK) {
        r = tt_pass_edit(pass, &view, &object, err);
    }
    if (r != TT_OK) {
        return r;
    }
    return put_metadata_entry(object.doc, "annotations", TT_VOLUME_UNUSED_CLAIM, claim->uid)
               ? tt_pass_replace(pass, &view, &object, err)
               : TT_TOO_LARGE(err, "the volume");
}

int storage_mark_lost(struct tt_pass *pass, const struct claim *claim, struct tt_err *err)
{
    struct tt_view view;
    struct tt_object object;
    int r = tt_pass_view(pass, claim->item, &view, err);
    if (r == TT_OK) {
        r = tt_pass_edit(pass, &view, &object, err);
    }
    if (r != TT_OK) {
        return r;
    }
    tt_pass_event(pass, &view, TT_EVENT_WARNING, "ClaimLost",
                  "Bound claim has lost its PersistentVolume. Data on the volume is lost!");
    return tt_json_set_str(object.doc, object.root, "status.phase", TT_STR("Lost"))
               ? tt_pass_replace(pass, &view, &object, err)
               : TT_TOO_LARGE(err, "the claim");
}
