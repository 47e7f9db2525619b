/* Finds the Lease that a node's agent renews as its heartbeat.
 *
 * Ownership: the result borrows from the pass's store version.
 * Thread: the engine's loop.
 * Errors: none. */
#ifndef RECONCILER_ENGINE_NODES_LEASE_H
#define RECONCILER_ENGINE_NODES_LEASE_H

#include "reconciler/engine/pass.h"

/* Returns the stored Lease of the node, or NULL. */
static inline const struct tt_item *tt_node_lease(const struct tt_pass *pass, struct tt_str name)
{
    TT_AUTO_FREE char *key =
        tt_xasprintf("o/coordination.k8s.io/leases/kube-node-lease/%.*s", TT_STR_ARG(name));
    return tt_version_get(pass->version, tt_str_c(key));
}

#endif
