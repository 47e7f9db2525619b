/* Removes what a pull added to containerd and must not remain, so that tenants cannot grow the
 * list of images beyond the size of a CRI response (ADR 0494).
 *
 * Ownership: the driver owns the pruner, and the pruner owns its pulls.
 * Thread: the loop thread.
 * Errors: a cleanup is retried while the runtime is unreachable; other failures are logged. */
#ifndef AGENT_RUNTIME_CRI_PRUNE_H
#define AGENT_RUNTIME_CRI_PRUNE_H

#include "base/err.h"
#include "proto/containerd.pb-c.h"
#include "proto/cri.pb-c.h"

struct cri_driver;
struct cri_op;
struct cri_pruner;
struct cri_pull;
struct rt_driver;
struct tt_http_header;

struct cri_pull_limits {
    size_t names_max; /* of the pulled image; beyond it, the cleanup removes its new names */
    bool collects;    /* the node has too many images, so the cleanup removes an unused one */
};
/* Returns the limits for a pull. `present` lists the node's images, or is NULL. */
struct cri_pull_limits cri_pull_limits_of(const Tutti__Cri__ListImagesResponse *present);

/* Reports whether a pull through CRI, and not an import, may have written the name last. */
bool cri_may_be_pulled(const Tutti__Containerd__Image *image);

/* Creates a pruner, and queues the pulls that an earlier agent with the data directory `root` did
 * not clean up. */
int cri_pruner_new(struct cri_driver *driver, const char *root, struct cri_pruner **ret_pruner,
                   struct tt_err *err) TT_MUST_USE;
void cri_pruner_free(struct cri_pruner *pruner);
/* Starts the next cleanup, unless one is running or the runtime is not ready. */
void cri_pruner_run(struct cri_pruner *pruner);

/* Records on disk that `op` is about to pull, and sets op->pull. `present` lists the node's images,
 * or is NULL. On success, the caller must call cri_pull_end. */
int cri_pull_begin(struct cri_op *op, const Tutti__Cri__ListImagesResponse *present,
                   struct tt_err *err) TT_MUST_USE;
/* Creates the containerd lease that holds what `op` pulls, and continues with op->next. */
int cri_pull_create_lease(struct cri_op *op, struct tt_err *err) TT_MUST_USE;
/* Returns the request header that selects that lease. Other runtimes ignore it. */
const struct tt_http_header *cri_pull_lease(const struct cri_pull *pull);
/* Notes that the pull of `op` yielded `image`. Returns false if the pruner has meanwhile removed
 * the names that it pulled. */
bool cri_pull_found(struct cri_op *op, const Tutti__Cri__Image *image);
/* Queues the cleanup of op->pull. Takes op->share until then, so that a namespace cannot pull
 * faster than the pruner removes. After a failure, also takes over op->has_intent, so that what the
 * pull has left does not count as preloaded. */
void cri_pull_end(struct cri_op *op, const struct tt_err *err);

/* Implement rt_driver_ops. */
const char *cri_oldest_pull(const struct rt_driver *base);
void cri_cancel_pulls(struct rt_driver *base, const char *ns, uint64_t pause_ms);

#endif
