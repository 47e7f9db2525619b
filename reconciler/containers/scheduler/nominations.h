/* Nominations of pending pods for the joining nodes of shared pools (ADR 0617).
 *
 * The node autoscaler nominates a pod for the node on which its simulation places the pod. Once
 * that node is ready, the scheduler reserves the pod's requests there for a few seconds. Unlike a
 * preemptor's nomination, this one exists only in memory.
 *
 * Ownership: the scheduler cache owns the nominations.
 * Thread: the engine's loop.
 * Errors: none; a full table ignores further pods. */
#ifndef RECONCILER_CONTAINERS_SCHEDULER_NOMINATIONS_H
#define RECONCILER_CONTAINERS_SCHEDULER_NOMINATIONS_H

#include "reconciler/containers/scheduler/cache.h"

struct nomination_state {
    uint64_t sequence;  /* earlier nominations take precedence; UINT64_MAX: not nominated */
    struct tt_str node; /* borrowed; "": the pool has not named the member yet */
    int failure_count;  /* nominated nodes that became ready while the pod stayed pending */
};

struct nominations *nominations_new(void);
void nominations_free(struct nominations *nominations);
/* Returns the pod's nomination. A pod whose requests have grown since then has none. */
struct nomination_state nominations_get(const struct sched_cache *cache,
                                        const struct pod_info *pod);
/* Nominates the pod for the node `name`, or for a member without a name if that is "". Does nothing
 * if the node is already ready. */
void nominations_set(struct sched_cache *cache, const struct pod_info *pod, struct tt_str name);
/* Cancels the pod's nomination, unless the node is ready. */
void nominations_cancel(struct sched_cache *cache, const struct pod_info *pod);
/* Reports whether a pod that is not bound yet is nominated for the node `name`. */
bool nominations_await(const struct sched_cache *cache, struct tt_str name);
/* Drops the nominations of bound and deleted pods, and those that have not been set again for
 * several calls. Call it before each simulation of a scale-up. */
void nominations_prune(struct sched_cache *cache);
/* Activates the nominations for nodes that have become ready, ends the expired ones, and requeues
 * the key for the next expiry. Call it at the start of each scheduling pass. */
void nominations_update(struct sched_cache *cache, struct tt_pass *pass);
/* Adds the requests that the node's active nominations reserve against `pod` to `sum`, like
 * resources_add_relevant. */
void nominations_add_reserved(const struct node_info *node, const struct pod_info *pod,
                              struct resources *sum);
/* Reports whether the pod is nominated for a node that is ready. */
bool nominations_is_active(const struct sched_cache *cache, const struct pod_info *pod);

#endif
