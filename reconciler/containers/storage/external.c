/* Source: the protocol of sigs.k8s.io/sig-storage-lib-external-provisioner. Older provisioners read
 * only the beta annotation. */
#include "reconciler/containers/storage/external.h"

#include "reconciler/containers/pods.h"
#include "reconciler/engine/deputy.h"

#define PROVISIONER      "volume.kubernetes.io/storage-provisioner"
#define BETA_PROVISIONER "volume.beta.kubernetes.io/storage-provisioner"

static struct tt_str annotation_of(const struct tt_view *view, const char *name)
{
    return tt_json_str_of(yyjson_obj_get(tt_json_get(view->root, "metadata.annotations"), name));
}

static bool has_provisioner(const struct tt_view *class)
{
    return !tt_str_eq_c(tt_view_str(class, "provisioner"), "kubernetes.io/no-provisioner");
}

bool external_waits_for_consumer(const struct tt_view *class)
{
    return has_provisioner(class) &&
           tt_str_eq_c(tt_view_str(class, "volumeBindingMode"), "WaitForFirstConsumer");
}

int external_request(struct tt_pass *pass, const struct tt_item *claim, const struct tt_view *class,
                     bool has_node, struct tt_err *err)
{
    struct tt_str provisioner = tt_view_str(class, "provisioner");
    struct tt_view view;
    struct tt_object object;
    if (!has_provisioner(class) || (!has_node && external_waits_for_consumer(class))) {
        return TT_OK;
    }
    int r = tt_pass_peek(pass, claim, &view, err);
    if (r != TT_OK || tt_str_eq(annotation_of(&view, PROVISIONER), provisioner)) {
        return r;
    }
    r = tt_pass_view(pass, claim, &view, err);
    if (r == TT_OK) {
        r = tt_pass_edit(pass, &view, &object, err);
    }
    if (r != TT_OK) {
        return r;
    }
    if (!put_metadata_entry(object.doc, "annotations", PROVISIONER, provisioner) ||
        !put_metadata_entry(object.doc, "annotations", BETA_PROVISIONER, provisioner)) {
        return TT_TOO_LARGE(err, "the claim");
    }
    tt_pass_event(pass, &view, TT_EVENT_NORMAL, "ExternalProvisioning",
                  "Waiting for the external provisioner %.*s to create a volume",
                  TT_STR_ARG(provisioner));
    return tt_pass_update(pass, &view, &object, TT_PART_MAIN, err);
}

bool external_owns(const struct tt_view *volume)
{
    return annotation_of(volume, "pv.kubernetes.io/provisioned-by").len > 0;
}

bool external_is_protected(struct tt_pass *pass, const struct tt_item *volume)
{
    enum { RETRY_MS = 60000 }; /* notices the end of the protection */
    struct tt_view view;
    struct tt_err why;
    tt_err_init(&why);
    if (tt_pass_peek(pass, volume, &view, NULL) == TT_OK) {
        if (tt_pass_check_protection(pass, &view, &why) == TT_OK) {
            return false;
        }
        tt_pass_event(pass, &view, TT_EVENT_WARNING, "DeletionBlocked", "it is not released: %s",
                      tt_err_cause(&why));
    }
    tt_pass_requeue_after(pass, RETRY_MS);
    return true;
}
