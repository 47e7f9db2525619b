/* Assigns the default StorageClass retroactively, as Kubernetes does. A claim that is created while
 * the default class is being recreated would otherwise stay Pending. The update is admitted, so
 * the quota of the class applies. */
#include "model/kinds/storage/volume.h"
#include "reconciler/containers/containers.h"

#define GROUP "storage.k8s.io"

struct choice {
    struct tt_pass *pass;  /* borrowed */
    struct tt_view newest; /* of the default classes; item NULL: none */
};

static int choose_default(void *ctx, const struct tt_view *class, struct tt_err *err)
{
    struct choice *choice = ctx;
    const struct tt_item *newest = choice->newest.item;
    yyjson_val *mark = yyjson_obj_get(tt_json_get(class->root, "metadata.annotations"),
                                      "storageclass.kubernetes.io/is-default-class");
    bool is_newer = newest == NULL || class->item->create_revision > newest->create_revision;
    return is_newer && yyjson_equals_str(mark, "true")
               ? tt_pass_view(choice->pass, class->item, &choice->newest, err)
               : TT_OK;
}

static int reconcile_claim(struct tt_controller *self, struct tt_pass *pass,
                           const struct tt_view *claim, struct tt_err *err)
{
    const struct tt_object_ref classes = {.group = TT_STR(GROUP),
                                          .resource = TT_STR("storageclasses")};
    struct choice choice = {.pass = pass};
    struct tt_object object;
    (void)self; /* the controller has no state */
    if (tt_json_get(claim->root, "spec.storageClassName") != NULL ||
        tt_view_str(claim, "spec.volumeName").len > 0 || tt_view_is_deleting(claim) ||
        yyjson_obj_get(tt_json_get(claim->root, "metadata.annotations"), TT_BETA_STORAGE_CLASS) !=
            NULL) {
        return TT_OK;
    }
    int r = tt_pass_each(pass, &classes, choose_default, &choice, err);
    struct tt_str name = choice.newest.ref.name;
    if (r != TT_OK || name.len == 0 || (r = tt_pass_edit(pass, claim, &object, err)) != TT_OK) {
        return r;
    }
    r = tt_json_set_str(object.doc, object.root, "spec.storageClassName", name)
            ? tt_pass_update_admitted(pass, claim, &object, err)
            : TT_TOO_LARGE(err, "the claim");
    if (r == TT_EFORBIDDEN || r == TT_EINVALID) {
        tt_pass_event(pass, claim, TT_EVENT_WARNING, "FailedBinding",
                      "cannot assign the default StorageClass %.*s: %s", TT_STR_ARG(name),
                      tt_err_cause(err));
    }
    return r;
}

static const struct tt_controller declaration = {
    .name = "default-storage-class",
    .component = "persistentvolume-controller",
    .resource = {.plural = "persistentvolumeclaims"},
    .watches = {{.group = GROUP, .plural = "storageclasses", .enqueue = TT_ENQUEUE_ALL}},
    .reconcile_object = reconcile_claim,
};

struct tt_controller *tt_default_class_controller_new(void)
{
    return tt_controller_new(&declaration);
}
