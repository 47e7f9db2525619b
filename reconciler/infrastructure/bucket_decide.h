/* Chooses the action for an S3Bucket from its desired state and the result of the last run. Golden
 * cases are in tests/unit/reconciler/infrastructure.
 *
 * A bucket is created only after the store records that the object owns its name. Even if the
 * result is then lost, the bucket under that name is known to belong to the object.
 *
 * Ownership: plain values.
 * Thread: any.
 * Errors: none. */
#ifndef RECONCILER_INFRASTRUCTURE_BUCKET_DECIDE_H
#define RECONCILER_INFRASTRUCTURE_BUCKET_DECIDE_H

#include "reconciler/engine/drift.h"

enum bucket_run { BUCKET_RUN_NONE, BUCKET_RUN_APPLY /* or a refresh */, BUCKET_RUN_DELETE };

struct bucket_state {
    bool is_deleting;     /* the object is being deleted */
    bool is_retained;     /* the bucket outlives the object */
    bool is_owned;        /* created or adopted for this object, or about to be */
    enum bucket_run last; /* the last run */
    bool has_succeeded;   /* the last run succeeded */
    bool is_recent;       /* the last run is recent and for this spec */
    bool is_absent;       /* the last run found no bucket */
    bool is_applied;      /* this spec has been applied */
    bool is_drifted;      /* the last run found drift */
    enum tt_drift_policy drift;
};

enum bucket_action {
    BUCKET_APPLY,   /* read it and, if it is owned, update it */
    BUCKET_REFRESH, /* read it without changing it */
    BUCKET_REPAIR,  /* apply to repair drift */
    BUCKET_CLAIM,   /* record ownership, then apply */
    BUCKET_DELETE,
    BUCKET_REPORT,   /* only write the status */
    BUCKET_FINALIZE, /* remove the finalizer */
};
enum bucket_action bucket_decide(const struct bucket_state *state);

#endif
