/* Manages a pod's files on the node: its volumes and log directory.
 *
 *   ROOT/pods/UID/volumes/NAME   a volume, or a symlink for a claim; UID has mode 0700
 *   ROOT/logs/NAMESPACE_POD_UID/CONTAINER/ATTEMPT.log
 *
 * As in Kubernetes, ConfigMap, Secret, projected and downward API volumes are written to a new
 * directory and activated by renaming the link `..data`, so a container never sees a partial
 * update. Volumes with a Secret are kept in memory. Files are not synced; lost ones are rewritten.
 *
 * Ownership: paths are in the caller's buffers or arena.
 * Thread: volumes_plan on the loop; apply and remove block, so run them on the pool, one at a time
 * per pod.
 * Errors: TT_EBUSY if an object is not fetched yet; TT_ENOTFOUND if it is missing; TT_EBADREQUEST
 * for an unsupported volume; I/O errors. */
#ifndef AGENT_VOLUMES_VOLUMES_H
#define AGENT_VOLUMES_VOLUMES_H

#include "agent/pod/env.h"

enum { VOLUMES_PATH_SIZE = 512 };

/* Formats the pod's directory, ROOT/pods/UID. `root` must be absolute and exist. */
int volumes_pod_path(const char *root, const char *uid, char out[VOLUMES_PATH_SIZE],
                     struct tt_err *err) TT_MUST_USE;
/* Formats the pod's log directory, ROOT/logs/NAMESPACE_POD_UID. `root` must be absolute and
 * exist. */
int volumes_log_path(const char *root, const char *ns, const char *pod, const char *uid,
                     char out[VOLUMES_PATH_SIZE], struct tt_err *err) TT_MUST_USE;
/* Formats the directory of the pod's volume `name`. */
int volumes_path(const char *root, const struct pod *pod, struct tt_str name,
                 char out[VOLUMES_PATH_SIZE], struct tt_err *err) TT_MUST_USE;
/* The desired content of a pod's volumes, as built by volumes_plan. */
struct volumes;
/* Computes the desired content of a pod's volumes, for volumes_apply to write. */
int volumes_plan(const char *root, const struct env_context *context, struct volumes **ret_plan,
                 struct tt_err *err) TT_MUST_USE;
/* Wipes the secrets in `plan` and frees it. Accepts NULL. */
void volumes_free(struct volumes *plan);
TT_DEFINE_AUTO(volumes)
/* Creates the pod's directory, missing volumes and log directories, and updates the volumes'
 * content. Idempotent. */
int volumes_apply(const struct volumes *plan, struct tt_err *err) TT_MUST_USE;
/* Removes a pod's files, logs and mounts. Succeeds if there are none. */
int volumes_remove(const char *root, const char *uid, struct tt_err *err) TT_MUST_USE;

#endif
