/* Reads validated objects, so nothing can fail. An unknown access mode is ignored. */
#include "reconciler/containers/storage/storage.h"

#include "lib/json/build.h"
#include "lib/json/find.h"
#include "reconciler/containers/storage/claim_cache.h"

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
