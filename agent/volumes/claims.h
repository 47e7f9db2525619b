/* Resolves this node's PersistentVolumeClaims to directories, and reclaims the volumes that were
 * provisioned here. A volume of the class local is ROOT/volumes/NAME, a directory or a link into
 * an image (disk_image.h), and is created when the first pod needs it.
 *
 * The module receives all PersistentVolumes. It removes a directory only if the claim is deleted,
 * the reclaim policy is Delete and the volume is marked for deletion (tt_volume_is_reclaimable). It
 * then reports the removal, after which the object is deleted. An unknown volume is never removed.
 *
 * The creation of a directory is reported too, so that an unmounted disk or a restored backup
 * cannot silently give a database an empty volume.
 *
 * Ownership: copies what it keeps.
 * Thread: the loop thread; directories are removed on the thread pool.
 * Errors: failed operations are retried. */
#ifndef AGENT_VOLUMES_CLAIMS_H
#define AGENT_VOLUMES_CLAIMS_H

#include "agent/eviction/thresholds.h"
#include "agent/request.h"
#include "agent/volumes/files.h"
#include "base/clock.h"

/* The volume of a claim. Strings are valid until the next loop iteration. */
struct claimed {
    const char *directory;                  /* absolute */
    const char *type;                       /* hostPath type; "" = any */
    bool is_local;                          /* its source is `local`, not `hostPath` */
    bool is_provisioned;                    /* the agent creates the directory */
    bool is_new;                            /* its creation has not been recorded yet */
    int64_t size;                           /* capacity in bytes, which must be free at creation */
    const struct eviction_options *options; /* outlives the agent's jobs; NULL = no limits */
};
/* The interface for resolving claims, which tests replace. */
struct claim_source {
    /* Finds a claim's volume. Returns TT_EBUSY if it has none yet or is blocked (retry after
     * `changed`), or TT_EBADREQUEST if this node cannot mount it. */
    int (*find)(void *ctx, struct tt_str ns, struct tt_str claim, struct claimed *ret_claimed,
                struct tt_err *err);
    void *ctx;
};

struct claims;
struct claims_config {
    /* request_send, or a test double. */
    int (*send)(struct tt_api_client *client, const struct request *request, struct tt_err *err);
    struct tt_api_client *client;           /* borrowed; passed to send */
    struct tt_loop *loop;                   /* borrowed */
    const struct tt_clock *clock;           /* borrowed */
    const char *root;                       /* borrowed; the data directory */
    const char *node_name;                  /* borrowed */
    const struct eviction_options *options; /* borrowed; the limits of new volumes */
    void (*changed)(void *ctx);             /* a claim was bound on this node, or unblocked */
    void *ctx;
};
struct claims *claims_new(const struct claims_config *config);
struct claim_source claims_source(struct claims *claims);
/* Returns the lane in which all changes to images run, or NULL if `claims` is NULL. */
struct files_lane *claims_lane(struct claims *claims);
/* Calls `each` for every provisioned volume of this node, even if its directory does not exist yet.
 * `ns` is the namespace of the volume's current or last claim, or "". */
void claims_each_provisioned(const struct claims *claims,
                             void (*each)(void *ctx, const char *ns, const struct claimed *volume),
                             void *ctx);
/* Blocks the provisioned volumes of `ns` until claims_unblock: `find` returns TT_EBUSY for them.
 * Pods that have already mounted one keep it. */
void claims_block(struct claims *claims, const char *ns);
/* Ends the effect of claims_block for all namespaces, and calls `changed` if any was blocked. */
void claims_unblock(struct claims *claims);
void claims_volume_changed(struct claims *claims, struct tt_str name, struct tt_str json);
void claims_volume_deleted(struct claims *claims, struct tt_str name);
/* Starts reporting newly created PersistentVolume directories to the servers, and retries failed
 * removals and reports after 10 s. Call about once a second. */
void claims_tick(struct claims *claims);
/* Stops reporting the state of local PersistentVolumes to the servers. Call before closing the API
 * client. Accepts NULL. */
void claims_stop(struct claims *claims);
/* Frees `claims`. Call after the loop exits. Accepts NULL. */
void claims_free(struct claims *claims);

#endif
