/* Only one form of spec.nodeAffinity is supported: a single term, kubernetes.io/hostname In [NODE].
 * Validation rejects other forms for local and hostPath volumes. */
#include "model/kinds/storage/volume.h"

static yyjson_val *only_one(yyjson_val *list)
{
    return yyjson_arr_size(list) == 1 ? yyjson_arr_get_first(list) : NULL;
}

struct tt_str tt_volume_node(yyjson_val *spec)
{
    yyjson_val *term = only_one(tt_json_get(spec, "nodeAffinity.required.nodeSelectorTerms"));
    yyjson_val *expression = only_one(yyjson_obj_get(term, "matchExpressions"));
    yyjson_val *value = only_one(yyjson_obj_get(expression, "values"));
    bool is_name =
        tt_str_eq_c(tt_json_get_str(expression, "operator"), "In") &&
        tt_str_eq_c(tt_json_str_of(yyjson_obj_get(expression, "key")), "kubernetes.io/hostname") &&
        yyjson_arr_size(yyjson_obj_get(term, "matchFields")) == 0;
    return is_name && yyjson_is_str(value) ? tt_json_str_of(value) : TT_STR("");
}

bool tt_volume_is_provisioned(yyjson_val *spec, struct tt_str name)
{
    struct tt_str path = tt_json_get_str(spec, "local.path");
    return tt_str_starts(path, TT_STR(TT_VOLUME_DIRECTORY)) && name.len > 0 && name.ptr[0] != '.' &&
           tt_str_find(name, '/') < 0 &&
           tt_str_eq(tt_str_skip(path, sizeof TT_VOLUME_DIRECTORY - 1), name);
}

bool tt_volume_is_unused(yyjson_val *root)
{
    yyjson_val *annotations = tt_json_get(root, "metadata.annotations");
    struct tt_str uid = tt_json_str_of(yyjson_obj_get(annotations, TT_VOLUME_UNUSED_CLAIM));
    return uid.len > 0 && tt_str_eq(uid, tt_json_get_str(root, "spec.claimRef.uid"));
}

bool tt_volume_is_reclaimable(yyjson_val *root)
{
    return tt_json_get(root, "metadata.deletionTimestamp") != NULL &&
           tt_str_eq_c(tt_json_get_str(root, "status.phase"), "Released") &&
           tt_str_eq_c(tt_json_get_str(root, "spec.persistentVolumeReclaimPolicy"), "Delete");
}
