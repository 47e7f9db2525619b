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

#include <dirent.h>

#include "agent/pod/env.h"

enum {
    VOLUMES_PATH_SIZE = 512,
    VOLUMES_NAMESPACE_SECRETS_MAX = 256 << 20, /* beyond it, plans are restricted */
    VOLUMES_SECRET_ALLOWANCE = 1 << 20, /* per pod; lets tokens rotate in a restricted plan */
};

/* Formats the pod's directory, ROOT/pods/UID, without accessing it. `root` must be absolute.
 * Returns TT_EBADREQUEST if `uid` is not a valid path segment or the path is too long. */
int volumes_pod_path(const char *root, const char *uid, char out[VOLUMES_PATH_SIZE],
                     struct tt_err *err) TT_MUST_USE;
/* Formats the pod's log directory, ROOT/logs/NAMESPACE_POD_UID, without accessing it. Truncates POD
 * to fit a file name. Returns TT_EBADREQUEST for an invalid path segment or too long a path. */
int volumes_log_path(const char *root, const char *ns, const char *pod, const char *uid,
                     char out[VOLUMES_PATH_SIZE], struct tt_err *err) TT_MUST_USE;
/* Reports whether `entry` is a file of /dev, which a pod can make the runtime create in any host
 * directory (ADR 0788). */
bool volumes_is_runtime_file(const struct dirent *entry);
/* Formats the directory of the pod's volume `name`, ROOT/pods/UID/volumes/NAME, with a suffix for
 * the names in ADR 0788. Returns TT_EBADREQUEST if `name` is not a valid path segment or the path
 * is too long. */
int volumes_path(const char *root, const struct pod *pod, struct tt_str name,
                 char out[VOLUMES_PATH_SIZE], struct tt_err *err) TT_MUST_USE;
/* The desired content of a pod's volumes, as built by volumes_plan. */
struct volumes;
/* Computes the desired content of a pod's volumes, for volumes_apply to write. The caller frees
 * *ret_plan with volumes_free. An object, token or claim that is not available yet is not an error
 * here, and neither is a missing ConfigMap, Secret or key. Returns TT_ETOOLARGE if the pod has
 * more than 512 subPath mounts and in-memory volumes in total. */
int volumes_plan(const char *root, const struct env_context *context, struct volumes **ret_plan,
                 struct tt_err *err) TT_MUST_USE;
/* Returns the bytes of memory that the volumes with secrets need, or, after volumes_apply or
 * volumes_refresh, that they occupy. */
uint64_t volumes_secret_size(const struct volumes *plan);
/* Prevents the plan from updating generated volumes that already have content. */
void volumes_keep_content(struct volumes *plan);
/* Limits each volume with secrets to its part of VOLUMES_SECRET_ALLOWANCE. A larger one keeps
 * its content, which volumes_refresh reports as TT_ENOSPACE, or fails with that if it has none. */
void volumes_restrict(struct volumes *plan);
/* Wipes the secrets in `plan` and frees it. Accepts NULL. */
void volumes_free(struct volumes *plan);
TT_DEFINE_AUTO(volumes)
/* Creates the pod's directory, missing volumes and log directories, checks its host paths, and
 * updates the volumes' content. Idempotent. A volume whose source is not available yet or missing
 * keeps its content, or fails with TT_EBUSY or TT_ENOTFOUND if it has none. A provisioned volume
 * fails with TT_ENOSPACE if it does not fit, or with TT_ENOTFOUND if its directory has disappeared.
 * Returns TT_EPENDING at a provisioned volume that must be created or mounted: call
 * volumes_provision, and then this function again, which continues with the next volume. */
int volumes_apply(struct volumes *plan, struct tt_err *err) TT_MUST_USE;
/* Works like volumes_apply, but skips the provisioned volumes that are not mounted, so that it
 * never waits for the lane of files.h. While the pod's volumes with secrets exceed their memory
 * limit, both functions keep their content, and this one returns TT_ENOSPACE. */
int volumes_refresh(struct volumes *plan, struct tt_err *err) TT_MUST_USE;
/* Creates or mounts the volume at which volumes_apply has stopped. Run it in the lane. */
int volumes_provision(struct volumes *plan, struct tt_err *err) TT_MUST_USE;
/* Returns the reason why volumes_apply had to create a volume without a size limit, or NULL. */
const struct tt_err *volumes_unenforced(const struct volumes *plan);
/* Removes a pod's mounts, directory and logs. The data of its hostPath and PersistentVolumeClaim
 * volumes is kept. Succeeds if there is nothing to remove. */
int volumes_remove(const char *root, const char *uid, struct tt_err *err) TT_MUST_USE;

#endif
