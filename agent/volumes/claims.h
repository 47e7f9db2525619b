/* What the claims of this node's pods stand for, and the end of volumes that were made here.
 *
 *   ROOT/volumes/NAME/…   of the class local; made when the first pod needs it
 * It hears of all PersistentVolumes. The directory of one goes only when the servers say that its
 * claim is gone, its policy is Delete and it is marked as deleted (tt_volume_is_over); then they
 * are told, and the object goes, too. That nothing is known of a volume never means that.
 * They are also told once it was made: a disk that is not mounted, or a backup that was restored,
 * must not have a database begin anew.
 * Ownership: copies what it keeps. Thread: that of the loop; directories are removed on the pool.
 * Errors: what fails is tried again. */
#ifndef AGENT_VOLUMES_CLAIMS_H
#define AGENT_VOLUMES_CLAIMS_H

#include "agent/request.h"
#include "agent/volumes/files.h"
#include "base/clock.h"

/* The volume of a claim; texts are borrowed until the next turn of the loop. */
struct claimed {
    const char *directory; /* absolute */
    const char *type;      /* of a hostPath, as its API says; "" is anything */
    bool is_made;          /* its directory is ours to make */
    bool is_new;           /* and never was, as far as the servers know */
    int64_t size;          /* bytes that have to be free when it is made */
};
/* How others find it (tests have their own). */
struct claim_source {
    /* TT_EBUSY: no volume yet, ask again when `changed` was called · TT_EBADREQUEST: none that this
     * node could mount */
    int (*find)(void *ctx, struct tt_str ns, struct tt_str claim, struct claimed *ret_claimed,
                struct tt_err *err);
    void *ctx; /* of find */
};

struct claims;
struct claims_config {
    /* request_send (tests have their own) */
    int (*send)(struct tt_api_client *client, const struct request *request, struct tt_err *err);
    struct tt_api_client *client; /* keeps; for send */
    struct tt_loop *loop;         /* keeps */
    const struct tt_clock *clock; /* keeps */
    const char *root;             /* the data directory; keeps */
    const char *node_name;        /* keeps */
    void (*changed)(void *ctx);   /* a claim has got a volume that this node can mount */
    void *ctx;                    /* of changed */
};
struct claims *claims_new(const struct claims_config *config);
struct claim_source claims_source(struct claims *claims);
void claims_volume_changed(struct claims *claims, struct tt_str name, struct tt_str json);
void claims_volume_gone(struct claims *claims, struct tt_str name);
/* Every second or so: tells of directories that were made, tries again what failed. */
void claims_tick(struct claims *claims);
/* Before the client closes: removals that still run are not told. NULL is fine. */
void claims_stop(struct claims *claims);
void claims_free(struct claims *claims); /* when its loop has ended; NULL is fine */

#endif
