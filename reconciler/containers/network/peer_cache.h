/* Caches the fields of pods that NetworkPolicies match. Each namespace with a cross-namespace
 * policy reads all pods, and must not parse whatever else another tenant has stored in them.
 *
 * Ownership: a peer is valid during the callback; its namespace is borrowed from the version.
 * Thread: the controller's.
 * Errors: an unreadable pod or an error of the callback ends the scan. */
#ifndef RECONCILER_CONTAINERS_NETWORK_PEER_CACHE_H
#define RECONCILER_CONTAINERS_NETWORK_PEER_CACHE_H

#include "base/map.h"
#include "reconciler/engine/pass.h"

struct cached_peer {
    const struct tt_item *item; /* the stored pod */
    struct tt_str ns;
    uint32_t address;   /* host byte order */
    struct tt_str json; /* a pod that has only the labels and the named ports */
};
typedef int cached_peer_fn(void *ctx, const struct cached_peer *peer, struct tt_err *err);

/* Reports whether the pod has its own IP and has not finished. */
bool pod_has_network(const struct tt_view *pod, uint32_t *ret_address);
/* Returns an empty cache, which the caller frees with tt_map_free. */
struct tt_map *peer_cache_new(void);
/* Calls `each`, in key order, for the pods of all namespaces that satisfy pod_has_network. */
int peer_cache_each(struct tt_map *cache, struct tt_pass *pass, cached_peer_fn *each, void *ctx,
                    struct tt_err *err) TT_MUST_USE;

#endif
