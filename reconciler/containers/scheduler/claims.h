/* Determines how a pod's PersistentVolumeClaims constrain its node. A volume is on one node; an
 * unprovisioned volume is created on the node of the first pod that is scheduled with its claim.
 *
 * Ownership: strings and lists are in the pass's arena.
 * Thread: the engine's loop.
 * Errors: TT_EBUSY if this pass has already written one of the pod's claims. */
#ifndef RECONCILER_CONTAINERS_SCHEDULER_CLAIMS_H
#define RECONCILER_CONTAINERS_SCHEDULER_CLAIMS_H

#include "reconciler/engine/pass.h"

struct claims {
    struct tt_view *items; /* distinct claims, in the arena */
    size_t count;
    struct tt_str node;  /* the only eligible node; "": any */
    const char *problem; /* why the pod is unschedulable; NULL: no problem */
};
/* Reads the pod's PersistentVolumeClaims into *ret_claims, with the node to which they confine it.
 * Returns TT_OK with ret_claims->problem set if a claim is missing, being deleted, Lost, on another
 * node than the others, unbound and not waiting for a consumer, or ephemeral but not the pod's. */
int claims_of_pod(struct tt_pass *pass, const struct tt_view *pod, struct claims *ret_claims,
                  struct tt_err *err) TT_MUST_USE;
/* Adds writes that set `node` as the selected node of those of a pod's PersistentVolumeClaims that
 * are unbound and have none yet. Makes the commit conditional on the others being unchanged. */
int claims_select_node(struct tt_pass *pass, const struct claims *claims, struct tt_str node,
                       struct tt_err *err) TT_MUST_USE;

#endif
