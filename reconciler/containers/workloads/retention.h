/* Implements a StatefulSet's persistentVolumeClaimRetentionPolicy through owner references. The set
 * owns claims that are deleted with it, and a pod beyond both spec.replicas and the minimums of
 * the ScalingBounds owns claims that are deleted on scale-down. Retained claims have neither owner.
 *
 * Ownership: arguments are borrowed.
 * Thread: the engine's loop.
 * Errors: TT_EBUSY when the pass is full. Delete no pod until retention_reconcile has succeeded. */
#ifndef RECONCILER_CONTAINERS_WORKLOADS_RETENTION_H
#define RECONCILER_CONTAINERS_WORKLOADS_RETENTION_H

#include "reconciler/engine/pass.h"

struct retention {
    struct tt_pass *pass;      /* borrowed */
    const struct tt_view *set; /* borrowed */
    bool deletes_with_set;     /* whenDeleted: Delete */
    bool deletes_with_pod;     /* whenScaled: Delete */
    int64_t first, end;        /* desired ordinals; `end` is exclusive */
    struct tt_str *templates;  /* the names of the claim templates, sorted; in the arena */
    size_t template_count;
    bool is_blocked; /* admission blocks the update of a claim */
};
/* Reads the policy and the claim templates of `set`. Returns false if the arena is full. */
bool retention_init(struct retention *retention, struct tt_pass *pass,
                    const struct tt_view *set) TT_MUST_USE;
/* Finds a claim template's entry in `templates`, or returns NULL. Templates that have the same name
 * share one entry. */
const struct tt_str *retention_find_template(const struct retention *retention, struct tt_str name);
/* Adds writes that make the owner references of a StatefulSet's PersistentVolumeClaims match its
 * persistentVolumeClaimRetentionPolicy. Skips claims that are being deleted. A claim outside the
 * desired ordinals gets a new owner only while the set has its pod. Returns TT_EBUSY if the pass is
 * full; delete no pod until it succeeds. */
int retention_reconcile(struct retention *retention, struct tt_err *err) TT_MUST_USE;
/* Sets the StatefulSet as the only owner of a new PersistentVolumeClaim if its retention policy has
 * whenDeleted: Delete; otherwise does nothing. Returns false if the arena is full. */
bool retention_init_claim(const struct retention *retention, yyjson_mut_doc *claim) TT_MUST_USE;

#endif
