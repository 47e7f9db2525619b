/* Gives each new PersistentVolume and PersistentVolumeClaim the phase Pending and a finalizer. The
 * volume controller (reconciler/containers/storage/volume_controller.c) removes the finalizer when
 * the object is no longer in use.
 *
 * Quotas count claims, so a claim must outlive the pods that use its volume (ADR 0853):
 *
 *   before its deletion   every update, and a client's deletion, restores the finalizer
 *   during its deletion   an update restores it unless the writer may update the volume, and
 *                         a new pod cannot use the claim by setting spec.nodeName
 *
 * An update that removes a volume's claimRef records the claim's namespace (ADR 0910).
 *
 * Failure: 403. */
#include "api/admission/context.h"
#include "api/admission/deputy.h"
#include "api/admission/plugin.h"
#include "model/kinds/storage/claim_name.h"
#include "model/kinds/storage/volume.h"
#include "model/object/deletion.h"

static bool is_claim(const struct tt_object *object)
{
    return tt_str_eq_c(object->kind->plural, "persistentvolumeclaims");
}

static bool is_claim_deleting(const struct tt_admission *admission, struct tt_str ns,
                              struct tt_str name)
{
    const struct tt_object_ref ref = {
        .resource = TT_STR("persistentvolumeclaims"), .ns = ns, .name = name};
    struct tt_str key = name.len > 0 ? admission_key(admission, &ref) : TT_STR("");
    const struct tt_item *item = key.len > 0 ? tt_version_get(admission->version, key) : NULL;
    yyjson_doc *doc = NULL;
    /* Parsing in the arena bounds the work of a pod that names a large claim many times. */
    return item != NULL && tt_json_read(admission->arena, item->value.bytes, &doc, NULL) == TT_OK &&
           tt_json_get_str(yyjson_doc_get_root(doc), "metadata.deletionTimestamp").len > 0;
}

/* Rejects a pod that bypasses the scheduler, if one of its claims is being deleted. The controller
 * may already have removed that claim's finalizer. */
static int check_pod_claims(struct tt_admission *admission, const struct tt_object *pod,
                            struct tt_err *err)
{
    yyjson_mut_val *list = tt_json_mut_get(pod->root, "spec.volumes");
    if (list == NULL || tt_json_mut_get_str(pod->root, "spec.nodeName").len == 0) {
        return TT_OK;
    }
    yyjson_val *volumes = admission_freeze(admission, list), *volume;
    char own[TT_CLAIM_NAME_SIZE];
    size_t i, n;
    yyjson_arr_foreach(volumes, i, n, volume)
    {
        struct tt_str name = tt_claim_name(tt_object_name(pod), volume, own);
        if (is_claim_deleting(admission, tt_object_namespace(pod), name)) {
            return TT_FAIL(err, TT_EFORBIDDEN,
                           "%s is forbidden: persistentvolumeclaim \"%.*s\" is being deleted; "
                           "create the pod after the deletion, or remove spec.nodeName",
                           admission_title(pod, admission->arena), TT_STR_ARG(name));
        }
    }
    return TT_OK;
}

static int add_finalizer(struct tt_object *object, struct tt_err *err)
{
    const char *finalizer = is_claim(object) ? TT_CLAIM_FINALIZER : TT_VOLUME_FINALIZER;
    return tt_object_add_finalizer(object, tt_str_c(finalizer)) ? TT_OK
                                                                : TT_TOO_LARGE(err, "the request");
}

static int protection_create(struct tt_admission *admission, struct tt_object *object,
                             struct tt_err *err)
{
    if (tt_str_eq_c(object->kind->plural, "pods")) {
        return check_pod_claims(admission, object, err);
    }
    return tt_json_set_str(object->doc, object->root, "status.phase", TT_STR("Pending"))
               ? add_finalizer(object, err)
               : TT_TOO_LARGE(err, "the request");
}

static int record_previous_namespace(struct tt_object *volume, const struct tt_object *old,
                                     struct tt_err *err)
{
    struct tt_str ns = tt_json_mut_get_str(old->root, "spec.claimRef.namespace");
    if (ns.len == 0 || tt_json_mut_get_str(volume->root, "spec.claimRef.name").len > 0) {
        return TT_OK;
    }
    const char *path = "metadata.annotations";
    bool ok = (yyjson_mut_is_obj(tt_json_mut_get(volume->root, path)) ||
               tt_json_set(volume->doc, volume->root, path, yyjson_mut_obj(volume->doc))) &&
              tt_json_put_str(volume->doc, tt_json_mut_get(volume->root, path),
                              TT_STR(TT_VOLUME_PREVIOUS_NAMESPACE), ns);
    return ok ? TT_OK : TT_TOO_LARGE(err, "the request");
}

/* Restores the finalizer instead of rejecting the update, because manifests usually omit it. Before
 * the deletion, that includes privileged writers, because they replace claims for tenants. */
static int protection_update(struct tt_admission *admission, struct tt_object *object,
                             const struct tt_object *old, struct tt_err *err)
{
    const struct tt_str finalizer = TT_STR(TT_CLAIM_FINALIZER);
    if (tt_str_eq_c(object->kind->plural, "persistentvolumes")) {
        return record_previous_namespace(object, old, err);
    }
    if (!is_claim(object) || tt_object_has_finalizer(object, finalizer)) {
        return TT_OK;
    }
    const struct tt_object_ref volume = {.resource = TT_STR("persistentvolumes"),
                                         .name = tt_json_mut_get_str(old->root, "spec.volumeName")};
    bool may_omit =
        tt_object_is_deleting(old) && (!tt_object_has_finalizer(old, finalizer) ||
                                       admission_writer_may(admission, "update", &volume));
    return may_omit ? TT_OK : add_finalizer(object, err);
}

/* Protects a claim that an earlier version stored without the finalizer. */
static int protection_delete(struct tt_admission *admission, struct tt_object *object,
                             const struct tt_delete_options *options, struct tt_err *err)
{
    (void)admission;
    (void)options;
    return is_claim(object) && !tt_object_is_deleting(object) ? add_finalizer(object, err) : TT_OK;
}

const struct tt_admission_plugin admission_storage_protection_plugin = {
    .name = "StorageObjectInUseProtection",
    .resources = {ADMISSION_RESOURCE("", "persistentvolumeclaims"),
                  ADMISSION_RESOURCE("", "persistentvolumes"), ADMISSION_RESOURCE("", "pods")},
    .on_create = protection_create,
    .on_update = protection_update,
    .on_delete = protection_delete,
};
