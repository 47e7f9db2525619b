/* The scheduler cache and queues, maintained from store changes: each node's free resources and the
 * pods that wait for a node.
 *
 *   active ──scheduled──▶ assumed: its requests are charged to a node ──observed──▶ bound
 *              │            └──its run starts again──▶ active: the commit failed
 *              ├──▶ waiting: no node fits ──resources freed, nodes change──▶ retry
 *              ├──▶ waiting: its terms are not counted ──selector counts freed──▶ retry
 *              └──▶ dropped: it cannot be scheduled until it changes
 *
 * Pods are scheduled in priority order; at equal priority, new pods precede retried ones. Several
 * runs schedule concurrently, each with one commit in flight. A pod assumed by one run immediately
 * counts for the others. After many failed attempts, retries are deferred until the queued pods
 * have been attempted, so that unschedulable pods cannot starve those of lower priority. While
 * a backlog lasts, the first pods of every namespace are promoted at intervals and get every other
 * attempt, so that a namespace cannot starve the others with new pods either. A namespace that
 * has used up its share of CPU time has its own queues (shares.h).
 *
 * Ownership: copies what it keeps.
 * Thread: one.
 * Errors: none. */
#ifndef RECONCILER_CONTAINERS_SCHEDULER_CACHE_H
#define RECONCILER_CONTAINERS_SCHEDULER_CACHE_H

#include "base/queue.h"
#include "model/kinds/core/dedicated_node.h"
#include "reconciler/containers/scheduler/resources.h"
#include "reconciler/containers/scheduler/selector_counts.h"
#include "reconciler/containers/scheduler/shares.h"
#include "reconciler/engine/engine.h"
#include "reconciler/engine/observer.h"

enum { SCHED_RUNS = 4 };

enum basic_resource { BASIC_CPU, BASIC_MEMORY, BASIC_STORAGE, BASIC_PODS, BASIC_RESOURCES };
struct basic_amounts {
    tt_i128 of[BASIC_RESOURCES]; /* in the units of struct resources */
};
struct node_info {
    char *name;              /* owned */
    struct tt_arena *arena;  /* owned; holds view.root; NULL: no Node, only pods that name it */
    struct tt_view view;     /* root only; as last observed */
    bool is_ready;           /* Ready and not being deleted */
    bool is_cordoned;        /* spec.unschedulable */
    bool is_tainted;         /* see headroom_read_node */
    yyjson_val *taints;      /* NULL: none */
    struct tt_str dedicated; /* the only namespace that it accepts; "": all */
    struct tt_str backoff;   /* see TT_NODE_NAMESPACE_BACKOFF */
    double price_score;      /* higher for a cheaper node (price_score.h) */
    struct resources allocatable;
    /* By its unfinished bound and assumed pods. A namespace counts with at most its pod slots,
     * because the agent starts no further ones, and may not even reject them. */
    struct resources requested;
    struct basic_amounts ordinary; /* requested by its pods without a negative priority */
    struct basic_amounts capacity; /* see headroom_read_node */
    struct tt_map *namespaces;     /* owned; the sums of each namespace (node_usage.h) */
    size_t pod_count;              /* the length of `pods` */
    size_t index;                  /* in `nodes`, while the Node exists */
    uint32_t slot;                 /* its unique index in the selector counts */
    struct tt_list pods;           /* by on_node; the pods summed in `requested` */
    struct tt_list nominees;       /* by nomination; pods that preempted others here */
    uint64_t reserved_until_ms;    /* monotonic; see reservation_renew */
    int64_t reserved_priority;
    const struct nominated_node *nominated; /* borrowed; see nominations.h; may be NULL */
};
/* The attempts to preempt a pod. */
struct evictions {
    uint64_t revision;       /* of the pod at the last attempt */
    uint64_t count;          /* of its revisions that had an attempt */
    uint64_t expired_ms;     /* monotonic; when its grace period was seen to be over; 0: not yet */
    uint64_t lease_revision; /* of its node's Lease once the agent had to kill it; 0: not yet */
};
struct pod_info {
    struct tt_list link;         /* in a queue or assumed list; otherwise unlinked */
    struct tt_list on_node;      /* in node->pods; otherwise unlinked */
    struct tt_list nomination;   /* in nominee->nominees; otherwise unlinked */
    struct tt_list in_uncounted; /* in a backlog's `uncounted`; otherwise unlinked */
    struct node_info *node;      /* charged for its requests; NULL: none */
    struct node_info *nominee;   /* its nominated node; NULL: none */
    struct resources requests;
    struct counted_pod counted; /* its entry in the selector counts */
    int64_t priority;           /* higher is scheduled first */
    uint64_t deletion_ms;       /* its observed deletionTimestamp; 0: none */
    struct evictions evictions;
    bool is_deleting;     /* it is being deleted */
    bool is_preempted;    /* by a run whose commit is not observed yet */
    bool is_daemon;       /* a DaemonSet pod, bound by its controller */
    bool is_counted;      /* it holds the selector counts of its required terms */
    bool is_conflicted;   /* the commit of its last attempt failed */
    bool is_gated;        /* some of its requests await approval, and are not charged (gate.h) */
    bool lacks_headroom;  /* only headroom_allows kept it off some node in its last attempt */
    uint64_t growth_note; /* hash of the node autoscaler's last Event about it */
    const char *gate_obstacle; /* static; why its gate last remained; NULL: not checked yet */
    uint64_t gate_attempts;    /* consecutive checks with that result */
    struct tt_str ns;          /* part of `key` */
    struct tt_str key;         /* the store key, stored after the struct */
};
struct sched_cache {
    struct tt_map *pods_by_key;   /* owned; key to struct pod_info */
    struct tt_map *nodes_by_name; /* owned; name to struct node_info */
    struct node_info **nodes;     /* owned; those whose Node exists, in no order */
    size_t node_count;
    struct tt_list active;    /* pods not attempted since they changed */
    struct tt_list retry;     /* unschedulable pods to attempt again */
    struct tt_list promoted;  /* queued pods that need not wait for higher priorities */
    struct tt_list uncounted; /* by in_uncounted; a bound pod that sched_cache_retry requeued */
    struct tt_list waiting;   /* currently unschedulable pods */
    struct tt_list waiting_for_others; /* unschedulable pods that other pods may unblock */
    struct tt_list waiting_for_counts; /* pods for which no selector count is left */
    struct selector_counts *counts;    /* owned */
    uint32_t slot_count;               /* node slots allocated so far */
    uint32_t *free_slots;              /* owned; unused node slots */
    size_t free_slot_count;
    struct tt_list assumed[SCHED_RUNS]; /* pods that a run wrote, not observed yet */
    struct sched_shares shares;
    bool has_new_backlog;    /* a pod joined a backlog outside a pass */
    bool is_backlog_next;    /* backlogs and the common queues take turns */
    size_t attempts;         /* since the queues were empty or pods were promoted */
    size_t backlog;          /* queued pods at the last promotion; 0 once the queues are empty */
    size_t failures;         /* pods parked since the queues were empty or a deferral ended */
    size_t deferral;         /* attempts left before waiting pods may be queued again */
    bool are_scores_current; /* no node has changed since price_score_update */
    bool has_deferred_retry; /* a change during the deferral may have unblocked them */
    /* Owned deadlines (deadlines.h) of the node autoscaler: */
    struct tt_map *eviction_buckets, *simulation_buckets; /* by namespace; see movable_charge */
    struct nominations *nominations;                      /* owned */
};

struct sched_cache *sched_cache_new(void);
void sched_cache_free(struct sched_cache *cache); /* accepts NULL */
/* Applies a change of the Node `name` to the scheduler cache, and retries the unschedulable pods if
 * the change affects scheduling. Returns whether any pod is queued for scheduling. */
bool sched_cache_update_node(struct sched_cache *cache, struct tt_observer *observer,
                             const struct tt_change *change, struct tt_str name);
/* Applies a change of a Pod to the scheduler cache: queues a pending pod, charges a bound one to
 * its node, or drops a finished or deleted one. Ignores a pending pod that is being deleted or
 * names another scheduler. Retries the unschedulable pods that the change may unblock. Returns
 * whether any pod is queued for scheduling. */
bool sched_cache_update_pod(struct sched_cache *cache, struct tt_observer *observer,
                            const struct tt_change *change);
/* Charges all requests of a gated pod; `view` is the pod's object. Invalidates `pod`. */
void sched_cache_approve(struct sched_cache *cache, struct pod_info *pod,
                         const struct tt_view *view);
/* Applies a change of the labels of the Namespace `name`, which inter-pod affinity terms may
 * select, to the scheduler cache. Returns whether any pod is queued for scheduling. */
bool sched_cache_update_namespace(struct sched_cache *cache, struct tt_observer *observer,
                                  const struct tt_change *change, struct tt_str name);
/* Queues the unschedulable pods again after a claim, a StorageClass or a quota changed.
 * Returns whether any pod is queued for scheduling. */
bool sched_cache_retry_all(struct sched_cache *cache);

/* Returns how many more pods of `ns` the node's per-namespace limit allows
 * (tt_pod_slots_per_namespace), which may be negative. While the node has fewer pods in total than
 * that limit, returns only a positive lower bound. Does not check the node's total pod capacity. */
int64_t sched_cache_slots_left(const struct node_info *node, struct tt_str ns);

/* Returns the index of a run (one of the concurrent scheduling batches) that has no pods awaiting a
 * commit, or 0 if all runs have some. */
size_t sched_cache_idle_run(const struct sched_cache *cache);
/* Starts a new pass of `run`, one of the concurrent scheduling batches. Its previous commit has
 * been observed or has failed, so any pods that still await that commit are queued again, with
 * is_conflicted set. */
void sched_cache_begin(struct sched_cache *cache, size_t run);
/* Dequeues and returns the next pod, which the cache still owns, or NULL. Pass a pending pod to
 * sched_cache_assume, sched_cache_park or sched_cache_retry. A pod with pod->node set is already
 * bound and only needs sched_cache_count_bound. After NULL, namespaces beyond their CPU share may
 * still have queued pods: see sched_shares_wait_ms. */
struct pod_info *sched_cache_pop(struct sched_cache *cache);
/* Starts counting the inter-pod terms of a bound pod; `view` is the pod's object. If that fails
 * (see sched_cache_count_terms), only logs a warning, and its anti-affinity may not be enforced. */
void sched_cache_count_bound(struct sched_cache *cache, struct pod_info *pod,
                             const struct tt_view *view);
/* Starts counting, per node, the pods that match this pod's inter-pod affinity and spread
 * selectors; `view` is the pod's object. Call it before the pod is charged to a node. Returns false
 * if the limit on counted selectors is reached or a required term is too large, which makes the pod
 * unschedulable. After a successful call, further calls for the pod only return true. */
bool sched_cache_count_terms(const struct sched_cache *cache, struct pod_info *pod,
                             const struct tt_view *view);
/* Records that the scheduling batch `run` has an uncommitted write for a pod from sched_cache_pop:
 * a binding to `node` or, if node is NULL, an unschedulable status. A binding clears the pod's
 * nomination and charges the node for pod->requests, which the caller must have set. */
void sched_cache_assume(struct sched_cache *cache, size_t run, struct pod_info *pod,
                        struct node_info *node);
/* Nominates a preempting pod for a node, which reserves pod->requests there against other pods of
 * equal or lower priority. A NULL node clears the nomination. */
void sched_cache_nominate(struct pod_info *pod, struct node_info *node);
/* Marks a pod as a preemption victim whose deletion is not committed yet, so that no concurrent
 * scheduling batch selects it again. */
void sched_cache_preempt(struct pod_info *victim);
/* Puts an unschedulable pod from sched_cache_pop on a waiting list. It is queued again after a
 * change that may let it fit, such as a node update or the deletion of another pod. */
void sched_cache_park(struct sched_cache *cache, struct pod_info *pod);
/* Requeues a pod from sched_cache_pop after an unfinished attempt, or a failure that earlier pods
 * of the pass may have caused: a pending pod at the front of the queue, and a bound one on the
 * `uncounted` list. */
void sched_cache_retry(struct sched_cache *cache, struct pod_info *pod);

/* ---- simulation: the caller undoes these changes before its pass ends ---- */

/* Adds a node from `text`, the JSON of a Node, and treats it as ready. Returns NULL if `text`
 * cannot be parsed, or the cache has that name or is full. */
struct node_info *sched_cache_add_simulated(struct sched_cache *cache, struct tt_str name,
                                            struct tt_str text);
/* Removes `node`, which must be the one that was added last, and moves its pods to no node. */
void sched_cache_remove_simulated(struct sched_cache *cache, struct node_info *node);
/* Charges the pod to `node` instead of its current node. Either may be NULL. */
void sched_cache_move(struct sched_cache *cache, struct pod_info *pod, struct node_info *node);

#endif
