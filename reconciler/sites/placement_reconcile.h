/* Reconciles one namespace's Placements into Deliveries. Internal to this folder.
 *
 * Ownership: borrows its arguments.
 * Thread: the engine's.
 * Errors: reported and retried by the engine. */
#ifndef RECONCILER_SITES_PLACEMENT_RECONCILE_H
#define RECONCILER_SITES_PLACEMENT_RECONCILE_H

#include "reconciler/engine/engine.h"
#include "reconciler/sites/settled.h"

/* State that a leader keeps between passes. Each new leader starts empty. */
struct placement_cache {
    uint64_t since_ms;       /* Unix time of this leader's first pass; 0: none yet */
    struct settled *settled; /* owned by the controller */
    struct tt_map *held;     /* the set of namespaces with a held change */
    struct tt_map *types;    /* owned by the controller; tt_placed_type of the listed kinds */
    struct tt_rbac *rbac;    /* owned by the controller; for tt_pass_identity */
};
/* Reconciles the Placements of the namespace `key` into Deliveries, the objects that carry each
 * workload to a site. `cache` is the state that the leader keeps between passes. Also writes each
 * Placement's status. TT_EBUSY means that the transaction is full; the next pass resumes there. */
int placement_reconcile(struct placement_cache *cache, struct tt_pass *pass, struct tt_str key,
                        struct tt_err *err);

#endif
