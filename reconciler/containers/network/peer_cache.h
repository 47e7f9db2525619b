/* Caches the pods that have an IP, with the fields that NetworkPolicies match. Each namespace with
 * a cross-namespace policy reads them, so its pass must not depend on the size of another tenant's
 * pods, or on the number of those that do not run.
 *
 * Ownership: the cache owns its pods, which are valid until its next update.
 * Thread: the controller's.
 * Errors: a pod that exceeds a limit is omitted, which denies its traffic. */
#ifndef RECONCILER_CONTAINERS_NETWORK_PEER_CACHE_H
#define RECONCILER_CONTAINERS_NETWORK_PEER_CACHE_H

#include "reconciler/engine/pass.h"

struct peer_port;
struct cached_pod {
    struct tt_arena *arena; /* owned; holds this struct and its members */
    struct tt_str key;      /* in the store */
    struct tt_str ns;       /* part of `key` */
    yyjson_val *labels;     /* NULL: none */
    struct peer_port *ports;
    uint32_t port_count;
    uint32_t address; /* host byte order */
};
struct peer_cache {           /* a zeroed one is empty */
    struct cached_pod **pods; /* in key order */
    size_t count, capacity;
    bool is_loaded; /* it has all pods, and must receive every change */
};

/* Reports whether the pod has its own IP and has not finished. */
bool pod_has_network(const struct tt_view *pod, uint32_t *ret_address);
/* Frees the pods, and leaves the cache empty and not loaded. */
void peer_cache_clear(struct peer_cache *cache);
/* Reads all pods of the pass's version, unless the cache is loaded. */
int peer_cache_load(struct peer_cache *cache, struct tt_pass *pass, struct tt_err *err) TT_MUST_USE;
/* Replaces the pod with the store key `key`. `pod` is NULL if it is deleted or unreadable. */
void peer_cache_update(struct peer_cache *cache, struct tt_str key, const struct tt_view *pod);
/* Returns the index after the last pod in the namespace of cache->pods[at]. */
size_t peer_cache_namespace_end(const struct peer_cache *cache, size_t at);
/* Returns the number of a named port like pod_port, but in logarithmic time. */
int64_t cached_pod_port(const struct cached_pod *pod, struct tt_str name, struct tt_str protocol);

#endif
