/* Creates the claims of a pod's generic ephemeral volumes. The pod owns them, so the garbage
 * collector deletes them with it. An existing claim of the same name that the pod does not own is
 * left alone; the scheduler does not use it, and the pod is reconciled until it is gone. */
#include "lib/json/build.h"
#include "model/kinds/storage/claim_name.h"
#include "reconciler/containers/containers.h"
#include "reconciler/containers/pods.h"

enum { RETRY_MS = 5000 };

static int create_claim(struct tt_pass *pass, const struct tt_view *pod, yyjson_val *template,
                        const struct tt_object_ref *ref, struct tt_err *err)
{
    yyjson_mut_doc *doc = tt_json_new(pass->arena);
    yyjson_mut_val *root = TT_JSON_BUILD(
        doc, "{metadata: {name: %, labels: %?, annotations: %?, ownerReferences: [%]}, spec: %}",
        TT_IN(ref->name), TT_IN(tt_json_get(template, "metadata.labels")),
        TT_IN(tt_json_get(template, "metadata.annotations")),
        TT_IN(owner_reference(doc, pod, tt_pass_kind(pass, &pod->ref))),
        TT_IN(yyjson_obj_get(template, "spec")));
    if (root == NULL) {
        return TT_TOO_LARGE(err, "the claim");
    }
    yyjson_mut_doc_set_root(doc, root);
    int r = tt_pass_create(pass, tt_pass_kind(pass, ref), ref->ns, doc, err);
    if (r != TT_OK && r != TT_EBUSY && r != TT_EPENDING) {
        tt_pass_event(pass, pod, TT_EVENT_WARNING, "FailedBinding",
                      "ephemeral volume: create claim %.*s: %s", TT_STR_ARG(ref->name),
                      tt_err_cause(err));
    }
    return r;
}

static int reconcile_pod(struct tt_controller *self, struct tt_pass *pass,
                         const struct tt_view *pod, struct tt_err *err)
{
    (void)self;
    yyjson_arr_iter volumes = yyjson_arr_iter_with(tt_json_get(pod->root, "spec.volumes"));
    int r = TT_OK;
    for (yyjson_val *volume; r == TT_OK && (volume = yyjson_arr_iter_next(&volumes)) != NULL;) {
        yyjson_val *template = tt_json_get(volume, "ephemeral.volumeClaimTemplate");
        if (template == NULL) {
            continue;
        }
        char name[TT_CLAIM_NAME_SIZE];
        const struct tt_object_ref ref = {.resource = TT_STR("persistentvolumeclaims"),
                                          .ns = pod->ref.ns,
                                          .name = tt_claim_name(pod->ref.name, volume, name)};
        struct tt_view claim;
        r = tt_pass_get(pass, &ref, &claim, err);
        if (r == TT_OK && claim.item == NULL) {
            r = create_claim(pass, pod, template, &ref, err);
        } else if (r == TT_OK && !tt_claim_is_owned(claim.root, tt_view_uid(pod))) {
            tt_pass_requeue_after(pass, RETRY_MS);
        }
    }
    return r;
}

static bool has_ephemeral(const struct tt_change *change, const struct tt_object_ref *ref,
                          struct tt_observer *observer)
{
    (void)ref; /* the declaration selects the resource */
    return change->item != NULL &&
           tt_observe_contains(observer, change->item, "volumeClaimTemplate");
}

static const struct tt_controller declaration = {
    .name = "ephemeral-volume",
    .component = "ephemeral_volume",
    .resource = {.plural = "pods", .predicate = has_ephemeral},
    .reconcile_object = reconcile_pod,
};

struct tt_controller *tt_ephemeral_controller_new(void)
{
    return tt_controller_new(&declaration);
}
