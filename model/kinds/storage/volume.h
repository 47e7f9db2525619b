/* What is read off a PersistentVolume by more than one part: where it is, and whose its directory
 * is.
 *
 * Ownership: texts borrow from the object. Thread: any. Errors: none. */
#ifndef MODEL_KINDS_STORAGE_VOLUME_H
#define MODEL_KINDS_STORAGE_VOLUME_H

#include "lib/json/json.h"

#define TT_VOLUME_PROVISIONER "tutti.dev/local" /* of a StorageClass: directories of the nodes */
#define TT_VOLUME_DIRECTORY   "volumes/"        /* below an agent's data directory; then its name */
/* Finalizers of claims that pods use, and of volumes that a claim has. */
#define TT_CLAIM_FINALIZER  "kubernetes.io/pvc-protection"
#define TT_VOLUME_FINALIZER "kubernetes.io/pv-protection"
/* Of a claim: where its volume is, or has to be. */
#define TT_VOLUME_NODE_MARK "volume.kubernetes.io/selected-node"
/* What its node says of a volume's directory, as status.reason: it was made, so that nobody begins
 * with an empty one when it is missing later; it was removed. */
#define TT_VOLUME_MADE    "DirectoryMade"
#define TT_VOLUME_REMOVED "DirectoryRemoved"

/* The node that spec.nodeAffinity names; "": any, or it says something else. */
struct tt_str tt_volume_node(yyjson_val *spec);
/* Its directory is made and removed by tutti: spec.local.path is volumes/NAME with its own name. */
bool tt_volume_is_made(yyjson_val *spec, struct tt_str name);
/* The claim is gone, the volume is marked as deleted and its policy is Delete: only then may its
 * node remove the directory. */
bool tt_volume_is_over(yyjson_val *root);

#endif
