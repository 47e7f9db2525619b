/* Gives each new PersistentVolume and PersistentVolumeClaim the phase Pending and a finalizer. The
 * volume controller (reconciler/containers/storage/volume_controller.c) removes the finalizer when
 * the object is no longer in use. */
#include "api/admission/plugin.h"
#include "model/kinds/storage/volume.h"

static int protect(struct tt_admission *admission, struct tt_object *object, struct tt_err *err)
{
    (void)admission;
    bool is_claim = tt_str_eq_c(object->kind->plural, "persistentvolumeclaims");
    const char *finalizer = is_claim ? TT_CLAIM_FINALIZER : TT_VOLUME_FINALIZER;
    return tt_object_add_finalizer(object, tt_str_c(finalizer)) &&
                   tt_json_set_str(object->doc, object->root, "status.phase", TT_STR("Pending"))
               ? TT_OK
               : TT_FAIL(err, TT_ETOOLARGE, "the request is too large");
}

const struct tt_admission_plugin admission_storage_protection_plugin = {
    .name = "StorageObjectInUseProtection",
    .resources = {ADMISSION_RESOURCE("", "persistentvolumeclaims"),
                  ADMISSION_RESOURCE("", "persistentvolumes")},
    .on_create = protect,
};
