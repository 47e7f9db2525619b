/* How long the claims of a StatefulSet's pods stay (persistentVolumeClaimRetentionPolicy): a claim
 * goes with its owner, so the set owns those that go with it, and a pod that is one too many owns
 * its own. All others have neither for an owner, and stay.
 *
 * Ownership: borrows. Thread: the plan's. Errors: TT_EBUSY when the pass is full: nothing may be
 * deleted before it has been run to its end. */
#ifndef RECONCILER_CONTAINERS_WORKLOADS_RETENTION_H
#define RECONCILER_CONTAINERS_WORKLOADS_RETENTION_H

#include "reconciler/engine/pass.h"

struct retention {
    struct tt_pass *pass;      /* borrowed */
    const struct tt_view *set; /* borrowed */
    bool ends_with_set;        /* whenDeleted: Delete */
    bool ends_with_pod;        /* whenScaled: Delete; when its pod is one too many */
    int64_t first, end;        /* numbers of the pods that the set should have */
};
void retention_init(struct retention *retention, struct tt_pass *pass, const struct tt_view *set);
/* Gives all claims of the set the owners that they should have. */
int retention_settle(struct retention *retention, struct tt_err *err) TT_MUST_USE;
/* Gives a new claim its owner, if it is to have one. False: the arena is full. */
bool retention_begin(const struct retention *retention, yyjson_mut_doc *claim) TT_MUST_USE;

#endif
