/* Identifies the objects that cannot be restored from their manifests.
 *
 * Ownership: arguments are borrowed.
 * Thread: any.
 * Errors: none. */
#ifndef MODEL_KINDS_STORAGE_STATEFUL_H
#define MODEL_KINDS_STORAGE_STATEFUL_H

#include "lib/json/json.h"
#include "model/schema/schema.h"

/* Reports whether deleting the object, a StatefulSet, also deletes its PersistentVolumeClaims. */
static inline bool tt_object_deletes_claims(yyjson_val *object)
{
    yyjson_val *policy = tt_json_get(object, "spec.persistentVolumeClaimRetentionPolicy");
    return tt_str_eq_c(tt_json_get_str(policy, "whenDeleted"), "Delete");
}

/* Reports whether deleting the object may delete a disk, a bucket or a custom resource's data. */
static inline bool tt_object_is_stateful(const struct tt_kind *kind, yyjson_val *object)
{
    static const char *const kinds[] = {"PersistentVolume", "PersistentVolumeClaim", "S3Bucket",
                                        "Server", "ServerPool"};
    for (size_t i = 0; i < sizeof kinds / sizeof kinds[0]; i++) {
        if (tt_str_eq_c(kind->kind, kinds[i])) {
            return true;
        }
    }
    return kind->defined_at != 0 || tt_object_deletes_claims(object);
}

#endif
