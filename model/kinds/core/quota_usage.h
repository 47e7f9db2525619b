/* What an object takes of a ResourceQuota: asked when it is written (api/admission/quota.c), and by
 * the reconciler that sums up what is there.
 *
 * Pure. Ownership: borrows. Thread: any. Errors: none; what cannot be read counts as nothing. */
#ifndef MODEL_KINDS_CORE_QUOTA_USAGE_H
#define MODEL_KINDS_CORE_QUOTA_USAGE_H

#include "lib/json/json.h"
#include "model/object/keys.h"
#include "model/schema/quantity.h"

struct tt_quota_object {
    struct tt_str group, resource; /* "" for the core group; plural */
    yyjson_val *root;              /* the whole object; NULL: only its kind is known */
};
/* A name that only counts objects ("secrets", "count/deployments.apps"): of which kind. */
bool tt_quota_counts(struct tt_str name, struct tt_object_ref *ret_kind);
/* Do the scopes of the quota take the object in? */
bool tt_quota_covers(yyjson_val *quota, const struct tt_quota_object *object);
/* The plurals of the core group whose objects take more or less by what they say; NULL behind the
 * last. All others only count. */
const char *tt_quota_weighed(size_t i);
/* Of one name in spec.hard. */
void tt_quota_amount(struct tt_str name, const struct tt_quota_object *object,
                     struct tt_quantity *ret_amount);
/* a + b, written as whichever of them is not zero. Beyond all amounts it stays as it is. */
void tt_quota_add(struct tt_quantity *a, const struct tt_quantity *b);
/* An init container that goes on beside those behind it: a sidecar. */
bool tt_pod_goes_on(yyjson_val *init_container);
/* Of all containers of a pod: resources.<list>.<name> ("limits" or "requests"), or of the init
 * container that takes the most, each with its sidecars, and the pod's overhead. False: none says.
 */
bool tt_pod_amount(yyjson_val *spec, const char *list, struct tt_str name,
                   struct tt_quantity *ret_amount);

#endif
