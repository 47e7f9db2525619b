/* What PersistentVolumes and their claims have from their creation on: a finalizer each, which the
 * reconciler that binds them takes off when nobody uses them any more
 * (reconciler/containers/storage/volume_controller.c), and a claim the default class unless it names one. An
 * empty name is one: a volume that somebody made by hand. */
#include "api/admission/hooks.h"
#include "model/kinds/storage/volume.h"

static int begin(struct tt_object *object, const char *finalizer, struct tt_err *err)
{
    return tt_object_add_finalizer(object, tt_str_c(finalizer)) &&
                   tt_json_set_str(object->doc, object->root, "status.phase", TT_STR("Pending"))
               ? TT_OK
               : TT_FAIL(err, TT_ETOOLARGE, "the request is too large");
}

int admission_claim_create(struct tt_admission *admission, struct tt_object *claim,
                           struct tt_err *err)
{
    const struct tt_object_ref classes = {.group = TT_STR("storage.k8s.io"),
                                          .resource = TT_STR("storageclasses")};
    struct tt_str name = TT_STR("");
    int r = begin(claim, TT_CLAIM_FINALIZER, err);
    if (r != TT_OK || tt_json_mut_get(claim->root, "spec.storageClassName") != NULL) {
        return r;
    }
    r = admission_default_class(admission, &classes, "storageclass.kubernetes.io/is-default-class",
                                &name, err);
    if (r != TT_OK || name.len == 0) {
        return r;
    }
    return tt_json_set_str(claim->doc, claim->root, "spec.storageClassName", name)
               ? TT_OK
               : TT_FAIL(err, TT_ETOOLARGE, "the request is too large");
}

int admission_volume_create(struct tt_admission *admission, struct tt_object *volume,
                            struct tt_err *err)
{
    (void)admission; /* the same for everybody */
    return begin(volume, TT_VOLUME_FINALIZER, err);
}
