/* Relates the volumes of a pod to their PersistentVolumeClaims.
 *
 * Ownership: names borrow from the arguments.
 * Thread: any.
 * Errors: none. */
#ifndef MODEL_KINDS_STORAGE_CLAIM_NAME_H
#define MODEL_KINDS_STORAGE_CLAIM_NAME_H

#include "lib/json/json.h"

enum { TT_CLAIM_NAME_SIZE = 320 }; /* a pod's name, a dash and a volume's name */

/* Returns the name of the volume's claim: its claimName, or POD-VOLUME (written to `out`) for a
 * generic ephemeral volume. Returns an empty string for other volumes. */
struct tt_str tt_claim_name(struct tt_str pod_name, yyjson_val *volume,
                            char out[TT_CLAIM_NAME_SIZE]);
/* Reports whether the claim has the pod with this uid as an owner. */
bool tt_claim_is_owned(yyjson_val *claim, struct tt_str pod_uid);

#endif
