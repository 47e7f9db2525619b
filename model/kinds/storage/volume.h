/* Shared accessors for PersistentVolumes: which node a volume is on, and whether tutti manages its
 * directory.
 *
 * Ownership: strings are borrowed from the object.
 * Thread: any.
 * Errors: none. */
#ifndef MODEL_KINDS_STORAGE_VOLUME_H
#define MODEL_KINDS_STORAGE_VOLUME_H

#include "lib/json/json.h"

/* The annotation of a claim that external provisioners prefer to spec.storageClassName. */
#define TT_BETA_STORAGE_CLASS "volume.beta.kubernetes.io/storage-class"

#define TT_VOLUME_PROVISIONER "tutti.dev/local" /* provisions node-local directories */
#define TT_VOLUME_DIRECTORY   "volumes/"        /* under the agent's data directory */
/* Finalizers that protect a claim in use by pods, and a volume bound to a claim. */
#define TT_CLAIM_FINALIZER  "kubernetes.io/pvc-protection"
#define TT_VOLUME_FINALIZER "kubernetes.io/pv-protection"
/* Claim annotation: the node that has, or will provision, the volume. */
#define TT_VOLUME_SELECTED_NODE "volume.kubernetes.io/selected-node"
/* Volume annotation: the uid of a deleted claim that no pod uses any longer (ADR 0858). */
#define TT_VOLUME_UNUSED_CLAIM "tutti.dev/unused-claim-uid"
/* Volume annotation: the namespace of the claim whose claimRef an update has removed. Another
 * namespace with tenants can bind the volume only if its claimRef names the claim (ADR 0910). */
#define TT_VOLUME_PREVIOUS_NAMESPACE "tutti.dev/previous-namespace"
/* Values of status.reason that the node reports for a volume's directory. Creation is recorded so
 * that a directory that goes missing is not silently replaced with an empty one. */
#define TT_VOLUME_CREATED "DirectoryMade"
#define TT_VOLUME_REMOVED "DirectoryRemoved"
/* Node condition that is present while the node stores the data of a provisioned volume. */
#define TT_NODE_VOLUMES_PRESENT "LocalVolumesPresent"

/* Returns the name of the node that a PersistentVolume's spec.nodeAffinity selects, or "" if there
 * is no affinity or it has an unsupported form. */
struct tt_str tt_volume_node(yyjson_val *spec);
/* Reports whether tutti creates and removes the volume's directory: spec.local.path is "volumes/"
 * followed by `name`, the volume's own name. Returns false if `name` is empty, starts with '.' or
 * contains '/'. */
bool tt_volume_is_provisioned(yyjson_val *spec, struct tt_str name);
/* Reports whether TT_VOLUME_UNUSED_CLAIM names the volume's current claim. A pod can then neither
 * mount the volume nor delay its deletion. */
bool tt_volume_is_unused(yyjson_val *root);
/* Reports whether the node may remove the directory: the volume is Released, is being deleted, and
 * has the reclaim policy Delete. */
bool tt_volume_is_reclaimable(yyjson_val *root);

#endif
