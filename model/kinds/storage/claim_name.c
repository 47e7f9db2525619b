/* Source: "Generic ephemeral volumes" in the Kubernetes documentation. */
#include "model/kinds/storage/claim_name.h"

#include <stdio.h>

struct tt_str tt_claim_name(struct tt_str pod_name, yyjson_val *volume,
                            char out[TT_CLAIM_NAME_SIZE])
{
    if (yyjson_obj_get(volume, "ephemeral") == NULL) {
        return tt_json_get_str(volume, "persistentVolumeClaim.claimName");
    }
    (void)snprintf(out, TT_CLAIM_NAME_SIZE, "%.*s-%.*s", TT_STR_ARG(pod_name),
                   TT_STR_ARG(tt_json_get_str(volume, "name"))); /* valid names fit */
    return tt_str_c(out);
}

bool tt_claim_is_owned(yyjson_val *claim, struct tt_str pod_uid)
{
    yyjson_arr_iter owners = yyjson_arr_iter_with(tt_json_get(claim, "metadata.ownerReferences"));
    bool is_owned = false;
    for (yyjson_val *owner; !is_owned && (owner = yyjson_arr_iter_next(&owners)) != NULL;) {
        is_owned = tt_str_eq(tt_json_get_str(owner, "uid"), pod_uid);
    }
    return is_owned;
}
