/* A ServerPool as the node autoscaler sees it during one pass.
 *
 * Ownership: allocated in the pass's arena.
 * Thread: the engine's loop.
 * Errors: those of a pass. */
#ifndef RECONCILER_CONTAINERS_AUTOSCALER_NODE_POOL_H
#define RECONCILER_CONTAINERS_AUTOSCALER_NODE_POOL_H

#include "model/kinds/infra/node_pool.h"
#include "reconciler/containers/autoscaler/autoscaler.h"
#include "reconciler/containers/autoscaler/decide.h"

#define NODE_POOL_GROUP "infra.tutti.dev"
enum { NODE_POOL_SIZE_MAX = 256, NODE_POOL_PERIOD_MS = 2000 };

struct pool_node {
    yyjson_val *member; /* its entry in status.members */
    struct tt_str name;
    int64_t location;       /* index of its Server template; negative if it is outdated */
    struct node_info *node; /* NULL: no Node, or one that the pool's namespace does not own */
};
struct node_pool {
    const struct autoscaler *scaler; /* borrowed */
    struct tt_view view;
    yyjson_val *settings;    /* spec.nodeAutoscaling; may be NULL */
    yyjson_val *state;       /* status.nodeAutoscaling; may be NULL */
    struct tt_object object; /* editable status, after node_pool_edit */
    yyjson_mut_val *next;    /* its nodeAutoscaling */
    struct pool_node *nodes;
    size_t count;
    int64_t size;                   /* desired members, within the pool's ScalingBounds */
    int64_t active;                 /* members that are neither leaving nor stopped */
    const struct pool_node *paused; /* the member whose pods this pass must not evict, or NULL */
};

/* Fills *ret_pool from the ServerPool `view`, which must be valid for the pass: its status.members
 * with their Nodes. Returns TT_ETOOLARGE above NODE_POOL_SIZE_MAX members or if the arena is
 * full. */
int node_pool_load(const struct autoscaler *scaler, const struct tt_view *view,
                   struct node_pool *ret_pool, struct tt_err *err) TT_MUST_USE;
/* Sets pool->object to an editable copy of the pool and pool->next to its status.nodeAutoscaling,
 * in which it sets `replicas` to tt_pool_size plus a ScalingBound's members that have served. */
int node_pool_edit(struct node_pool *pool, struct tt_err *err) TT_MUST_USE;
/* Sets a field of the next status.nodeAutoscaling, or removes it if `value` is an empty array.
 * Returns false if `value` is NULL or the arena is full. */
bool node_pool_set(struct node_pool *pool, const char *name, yyjson_mut_val *value);
void node_pool_unset(struct node_pool *pool, const char *name);
/* Returns the hourly price of one member at `location`, the index of a Server template. Returns
 * AUTOSCALER_UNPRICED if there is no such template or no price for it. */
int64_t node_pool_rate(const struct node_pool *pool, int64_t location);
bool pool_node_is(const struct pool_node *member, const char *step);
/* Reports whether the member has been Serving since it was created or last started. */
bool pool_node_has_served(const struct pool_node *member);
/* Reports whether the member is Leaving, Stopping or Stopped. */
bool pool_node_is_retired(const struct pool_node *member);
/* Reports whether no pod should wait for the member to join: it is not retired, has never served,
 * and is stuck or has been in its step for more than 15 minutes. */
bool pool_node_is_overdue(const struct node_pool *pool, const struct pool_node *member);
/* Reports whether the member is overdue and may be removed for it. The time limit restarts when a
 * restored cluster resumes, because the member may have joined after the backup. */
bool pool_node_has_failed_to_join(const struct node_pool *pool, const struct pool_node *member);
/* Reports whether the member has a Node with TT_NODE_SERVER_ANNOTATION, which drain_reconcile sets
 * together with the pool's labels. */
bool pool_node_is_adopted(const struct pool_node *member);
/* Reports whether the namespace `ns` may drain and delete the Node `name`: it is a system
 * namespace, or the name-owners table assigns the name to it. A failed lookup returns false. */
bool node_is_owned_by(struct tt_pass *pass, struct tt_str name, struct tt_str ns);
/* Returns the time since the timestamp `text`, or 0 if it is invalid or in the future. */
uint64_t autoscaler_age_ms(const struct tt_pass *pass, struct tt_str text);
/* Returns the pass's time as a timestamp, or "" if the arena is full. */
struct tt_str autoscaler_now(const struct tt_pass *pass);

/* ---- template.c ---- */

/* Adds the pool's name, and the provider, region, instance type and spot purchase option of the
 * Server spec `spec`, which may be NULL, to the node labels `labels`. Keeps existing labels, and
 * skips empty or invalid values. Returns false if `labels` is NULL or the arena is full. */
bool template_add_labels(const struct node_pool *pool, yyjson_val *spec, yyjson_mut_doc *doc,
                         yyjson_mut_val *labels);
/* Records the allocatable resources and labels of each location's first ready Node as its node
 * template in pool->next. Keeps an earlier template until the location or spec.software changes,
 * but takes its memory from the newest ready Node. Skips Nodes with no resources or over 128
 * resources and labels. Returns false if the arena is full. */
bool template_learn(struct node_pool *pool);
/* Returns the allocatable resources and labels expected of a location's nodes: its template in
 * status.nodeAutoscaling if that is still current, else the one in spec.nodeAutoscaling, or
 * NULL. */
yyjson_val *template_of(const struct node_pool *pool, int64_t location);
/* Reports whether the nodes of the pools in `ns` accept the pods of all namespaces: `ns` is a
 * system namespace, or its TT_SHARED_NODES_ANNOTATION is "true". */
bool template_is_shared(struct tt_pass *pass, struct tt_str ns);
/* Adds an empty simulated node, built from the location's template, to the scheduler's cache; the
 * caller must remove it. Without a template, it has 1000 CPUs and 100Ti of memory. Returns NULL if
 * the cache or the arena is full or the template is too large. */
struct node_info *template_add_node(const struct node_pool *pool, int64_t location);

/* ---- simulation.c ---- */

/* A pod that a simulation places. */
struct movable {
    struct tt_view view;
    struct pod_info *info; /* borrowed from the cache */
};
/* Returns the memory that the pass has used, in its arena and to admit evictions. */
size_t movable_memory_used(const struct tt_pass *pass);
/* Charges the memory used since movable_memory_used returned `used_before` to the token bucket of
 * `ns`, if that namespace has tenants. A bucket refills at about 16 MiB per second (ADR 0605). */
void movable_charge(const struct tt_pass *pass, struct tt_map *buckets, struct tt_str ns,
                    size_t used_before);
/* Reports whether the token bucket of `ns` is empty, so that its pods are skipped. */
bool movable_is_throttled(const struct tt_pass *pass, const struct tt_map *buckets,
                          struct tt_str ns);
/* Reports whether the pass has used so much memory, in its arena or to admit evictions, that it
 * should load no more pods. */
bool movable_lacks_memory(const struct tt_pass *pass);
/* Fills *ret_pod with the cached pod `info` and its stored object, parsed in the pass's arena.
 * Returns TT_ENOTFOUND if the pod is not in the store. */
int movable_load(struct tt_pass *pass, struct pod_info *info, struct movable *ret_pod,
                 struct tt_err *err) TT_MUST_USE;
/* Charges a pod that is on no node to the first of `nodes` that passes the scheduler's filters,
 * ignoring the location of its volumes and nominated pods. Returns false if there is none. The
 * caller must first complete counted_pod_match, and must undo the charge with sched_cache_move. */
bool simulation_place(struct sched_cache *cache, const struct movable *pod,
                      struct node_info *const *nodes, size_t count);

/* ---- the passes ---- */

/* Raises status.nodeAutoscaling.replicas of the pool whose location is cheapest per unschedulable
 * pod, ignoring pods that fit on nodes being created. If that pool is dedicated to one namespace,
 * repeats this for others. If no pool grows, records the reason in Events on the pods. */
int grow_reconcile(const struct autoscaler *scaler, struct tt_err *err) TT_MUST_USE;
/* Advances the removal of one underused node (less than half of its CPU and memory requested) in
 * pool->next: selects it as `draining`, lowers `replicas` once it is empty, or cancels the drain.
 * Meanwhile, removes empty nodes in the same way through `drainingEmpty`.
 * Call node_pool_edit first; drain_evict evicts the pods. */
int consolidate_reconcile(struct node_pool *pool, struct tt_err *err) TT_MUST_USE;
/* Returns the number of pods on the node, except DaemonSet pods, or 0 if `node` is NULL. */
size_t drain_count(const struct node_info *node);
/* Labels the member's Node, if any, and cordons and drains it if the member is Leaving, is being
 * consolidated, or is Stopping in a pool whose size is not 0. A member with an interruptionTime is
 * cordoned, and drained from 45 s before it. Otherwise reverts its own cordon, unless the member is
 * Stopped. Performs one step and requeues the key; DaemonSet pods stay. A retained member is
 * drained unless a user has started it, and its Node is deleted once it is down. */
int drain_reconcile(const struct node_pool *pool, const struct pool_node *member,
                    struct tt_err *err) TT_MUST_USE;
/* Evicts pods of one random namespace from one of the nodes that drain_reconcile is draining, and
 * returns TT_EBUSY if it did. The pass must have no other writes, so that a tenant whose pods keep
 * changing fails only its own evictions. */
int drain_evict(const struct node_pool *pool, struct tt_err *err) TT_MUST_USE;
/* Deletes the Node `name` if it belonged to a pool member whose Server has been deleted. Keeps a
 * Node that is Ready and has no drain annotation. Also deletes a retained member's Node that is
 * down. */
int drain_collect(const struct autoscaler *scaler, struct tt_str name,
                  struct tt_err *err) TT_MUST_USE;

#endif
