/* Records which credentials pulled each image, so that a pod cannot run a cached image that it
 * could not pull itself (ADR 0347). An image that the agent did not pull is preloaded, and every
 * pod may use it.
 *
 * Ownership: the caller owns the records; all arguments are borrowed.
 * Thread: the loop thread. Beginning and recording a pull wait for an fsync of the directory.
 * Errors: the errno, reported with the path. A record that cannot be read denies access. */
#ifndef AGENT_RUNTIME_PULL_RECORDS_H
#define AGENT_RUNTIME_PULL_RECORDS_H

#include "agent/runtime/runtime.h"
#include "proto/cri.pb-c.h"

enum { PULL_REPOSITORY_SIZE = 320 };
/* Exceeds the timeout of the runtime's calls. A response from before the removal of an image would
 * otherwise show it without records, and thus as preloaded. */
enum { PULL_RECORDS_PRUNE_MS = 300000 };
struct pull_records;

/* Formats the repository of an image name as runtimes do: "nginx:1" is in
 * "docker.io/library/nginx". */
void pull_records_repository_of(const char *name, char out[PULL_REPOSITORY_SIZE]);

/* Opens the records in the agent's data directory `root`, and creates their directory. */
int pull_records_new(const char *root, struct pull_records **ret_records,
                     struct tt_err *err) TT_MUST_USE;
void pull_records_free(struct pull_records *records);
/* Reports whether a pod with the credentials `auth` may use `image` without pulling it: the image
 * is preloaded, or was pulled anonymously or with the same user name and password. */
bool pull_records_allow(const struct pull_records *records, const Tutti__Cri__Image *image,
                        const struct rt_auth *auth);
/* Returns a name under which `image` is preloaded, borrowed from it, or NULL. */
const char *pull_records_preloaded_name(const struct pull_records *records,
                                        const Tutti__Cri__Image *image);
/* Reports whether the agent may have pulled `image` from the repository of `name`. */
bool pull_records_has_pulled(const struct pull_records *records, const Tutti__Cri__Image *image,
                             const char *name);
/* Reports whether `image` can be pulled again after its removal: the agent pulled it under all of
 * its names, and it is not in the repository of `sandbox_image`. */
bool pull_records_may_remove(const struct pull_records *records, const Tutti__Cri__Image *image,
                             const char *sandbox_image);
/* Records that all pods may use the preloaded images among `present`, so that a later pull cannot
 * restrict them even if it has no list of images. */
void pull_records_publish(const struct pull_records *records,
                          const Tutti__Cri__ListImagesResponse *present);
/* Records on disk that a pull of the image `name` is starting, so that new images of its repository
 * do not count as preloaded, even after a crash. `present` lists the node's images; the preloaded
 * ones stay available to all pods. If it is NULL, those of the repository may need credentials from
 * now on. On success, the caller must call pull_records_end. */
int pull_records_begin(struct pull_records *records, const char *name,
                       const Tutti__Cri__ListImagesResponse *present,
                       struct tt_err *err) TT_MUST_USE;
/* Records that pulling `name` with `auth` yielded `image`. Pods with the same credentials may then
 * use the cached image, or all pods if auth->user is NULL. */
int pull_records_add(struct pull_records *records, const char *name, const Tutti__Cri__Image *image,
                     const struct rt_auth *auth, struct tt_err *err) TT_MUST_USE;
/* Ends a pull that pull_records_begin started. Set `is_settled` if pull_records_add succeeded or
 * the pull certainly stored no image. Otherwise the pull stays marked as running on disk, so that
 * unrecorded images of its repository do not count as preloaded. */
void pull_records_end(struct pull_records *records, const char *name, bool is_settled);
/* Removes the records of images that the runtime had earlier, and that have been missing from all
 * lists for PULL_RECORDS_PRUNE_MS. `present` must be a complete list of the node's images, and
 * `now_ms` the monotonic time. A later call continues if there are many records. */
void pull_records_prune(struct pull_records *records, const Tutti__Cri__ListImagesResponse *present,
                        uint64_t now_ms);
/* Forgets which images the runtime had. Call it whenever the runtime may have restarted. */
void pull_records_runtime_lost(struct pull_records *records);

#endif
