/* Gives a PersistentVolumeClaim without spec.storageClassName the default StorageClass. An empty
 * name is kept: it selects volumes that were created manually. */
#include "api/admission/plugin.h"

static int claim_create(struct tt_admission *admission, struct tt_object *claim, struct tt_err *err)
{
    const struct tt_object_ref classes = {.group = TT_STR("storage.k8s.io"),
                                          .resource = TT_STR("storageclasses")};
    struct tt_str name = TT_STR("");
    if (tt_json_mut_get(claim->root, "spec.storageClassName") != NULL) {
        return TT_OK;
    }
    int r = admission_default_class(admission, &classes,
                                    "storageclass.kubernetes.io/is-default-class", &name, err);
    if (r != TT_OK || name.len == 0) {
        return r;
    }
    return tt_json_set_str(claim->doc, claim->root, "spec.storageClassName", name)
               ? TT_OK
               : TT_FAIL(err, TT_ETOOLARGE, "the request is too large");
}

const struct tt_admission_plugin admission_default_storage_class_plugin = {
    .name = "DefaultStorageClass",
    .resources = {ADMISSION_RESOURCE("", "persistentvolumeclaims")},
    .on_create = claim_create,
};
