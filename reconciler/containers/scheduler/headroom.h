/* Keeps a namespace with a default quota from exhausting some resource on every node (ADR 0685).
 *
 * A node's usable capacity is the free fraction of its scarcest resource, multiplied by its
 * millicores. A namespace may consume seven eighths of the usable capacity that the other
 * namespaces leave, or as much as it has consumed before. The remainder is the headroom.
 *
 * Ownership: borrows.
 * Thread: one.
 * Errors: none. */
#ifndef RECONCILER_CONTAINERS_SCHEDULER_HEADROOM_H
#define RECONCILER_CONTAINERS_SCHEDULER_HEADROOM_H

#include "reconciler/containers/scheduler/cache.h"

/* Completes a message whose subject is a node. */
#define HEADROOM_MESSAGE                                                                           \
    "had only capacity that the default quota keeps for other namespaces (reduce the "             \
    "namespace's requests or ask an administrator for a ResourceQuota on CPU and memory)"

/* The nodes that are measured: the shared nodes without taints, or all shared nodes. */
enum headroom_scope { HEADROOM_UNTAINTED, HEADROOM_SHARED, HEADROOM_SCOPES };

/* Usable capacity in one scope. */
struct headroom_sums {
    int64_t capacity;  /* of the empty nodes */
    int64_t available; /* without the namespace's pods */
    int64_t consumed;  /* by the namespace's pods */
    int64_t peak;      /* the highest recorded consumption */
};
/* The state of one namespace. A zeroed struct allows everything. */
struct headroom {
    struct tt_str ns;
    uint64_t now_ms; /* Unix time */
    bool is_enforced;
    bool is_limited[BASIC_RESOURCES]; /* its other requests count as those of other namespaces */
    struct headroom_sums in[HEADROOM_SCOPES];
};

/* Sets node->capacity to the allocatable resources, or to zeros for a dedicated node, and sets
 * node->is_tainted. Ignores the node's health, so that the limit allows a failover. */
void headroom_read_node(struct node_info *node);
/* Returns the usable capacity of the empty node, or 0 if it is outside the scope. */
int64_t headroom_capacity_of(const struct node_info *node, enum headroom_scope scope);
/* Measures the namespace `ns`, whose default quota has the limits `hard`, which may be NULL. The
 * result allows everything unless they include CPU or memory. Visits every node. */
struct headroom headroom_measure(const struct sched_cache *cache, struct tt_str ns,
                                 yyjson_val *hard, uint64_t now_ms);
/* Returns the peak to record for the scope. */
int64_t headroom_next_peak(const struct headroom *headroom, enum headroom_scope scope);
/* Reports whether the namespace may add `requests`, which can be negative, to the node. */
bool headroom_allows(const struct headroom *headroom, const struct node_info *node,
                     const struct basic_amounts *requests);
/* Updates the measurement for `requests`, before the caller charges them to the node. */
void headroom_charge(struct headroom *headroom, const struct node_info *node,
                     const struct basic_amounts *requests);
/* Reports whether the namespace may add `pod` to the node in place of its `count` victims. */
bool headroom_allows_preemption(const struct headroom *headroom, const struct node_info *node,
                                const struct pod_info *pod, struct pod_info *const *victims,
                                size_t count);

#endif
