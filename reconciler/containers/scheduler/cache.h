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
 * counts for the others.
 *
 * Ownership: copies what it keeps.
 * Thread: one.
 * Errors: none. */
#ifndef RECONCILER_CONTAINERS_SCHEDULER_CACHE_H
#define RECONCILER_CONTAINERS_SCHEDULER_CACHE_H

#include "base/queue.h"
#include "reconciler/containers/scheduler/resources.h"
#include "reconciler/containers/scheduler/selector_counts.h"
#include "reconciler/engine/engine.h"
#include "reconciler/engine/observer.h"

enum { PLACEMENT_RUNS = 4 };

struct placement_node {
    char *name;              /* owned */
    struct tt_arena *arena;  /* owned; holds view.root; NULL: no Node, only pods that name it */
    struct tt_view view;     /* root only; as last observed */
    bool is_ready;           /* Ready and not being deleted */
    bool is_closed;          /* spec.unschedulable */
    yyjson_val *taints;      /* NULL: none */
    struct room all;
    struct room used;        /* by its unfinished bound and assumed pods */
    size_t index;            /* in `nodes`, while the Node exists */
    uint32_t place;          /* its unique index in the selector counts */
    struct tt_list pods;     /* by on_node; the pods summed in `requested` */
    struct tt_list nominees; /* by nomination; pods that preempted others here */
};
struct placement_pod {
    struct tt_list link;            /* in a queue or assumed list; otherwise unlinked */
    struct tt_list on_node;         /* in node->pods; otherwise unlinked */
    struct tt_list nomination;      /* in nominee->nominees; otherwise unlinked */
    struct placement_node *node;    /* charged for its requests; NULL: none */
    struct placement_node *nominee; /* its nominated node; NULL: none */
    struct room room;
    struct resident resident;       /* its entry in the selector counts */
    int64_t priority;               /* higher is scheduled first */
    bool is_ending;                 /* it is being deleted */
    bool is_sent;                   /* by a run whose commit is not observed yet */
    bool is_daemon;                 /* a DaemonSet pod, bound by its controller */
    bool is_counted;                /* it holds the selector counts of its required terms */
    struct tt_str key;              /* the store key, stored after the struct */
};
struct placement {
    struct tt_map *pods_by_key;              /* owned; key to struct pod_info */
    struct tt_map *nodes_by_name;            /* owned; name to struct node_info */
    struct placement_node **nodes;           /* owned; those whose Node exists, in no order */
    size_t node_count;
    struct tt_list fresh;                    /* pods not attempted since they changed */
    struct tt_list again;                    /* unschedulable pods to attempt again */
    struct tt_list waiting;                  /* currently unschedulable pods */
    struct tt_list waiting_for_others;       /* unschedulable pods that other pods may unblock */
    struct tt_list waiting_for_headcounts;   /* pods for which no selector count is left */
    struct census *census;                   /* owned */
    uint32_t place_count;                    /* node slots allocated so far */
    uint32_t *free_places;                   /* owned; unused node slots */
    size_t free_place_count;
    struct tt_list promised[PLACEMENT_RUNS]; /* pods that a run wrote, not observed yet */
};

struct placement *placement_new(void);
void placement_free(struct placement *placement); /* accepts NULL */
/* Apply one change of a node, pod or namespace. Each returns whether pods are ready to be
 * scheduled. */
bool placement_see_node(struct placement *placement, struct tt_observer *observer,
                        const struct tt_change *change, struct tt_str name);
bool placement_see_pod(struct placement *placement, struct tt_observer *observer,
                       const struct tt_change *change);
bool placement_see_namespace(struct placement *placement, struct tt_observer *observer,
                             const struct tt_change *change, struct tt_str name);
/* Retries the unschedulable pods after a claim or StorageClass changed. Returns whether pods are
 * ready to be scheduled. */
bool placement_see_claim(struct placement *placement);

/* Returns a run without assumed pods, or run 0 if all have some. */
size_t placement_idle_run(const struct placement *placement);
/* Starts a pass of a run. Its previous commit has been observed or has failed, so any pods that it
 * still has assumed are queued again. */
void placement_begin(struct placement *placement, size_t run);
/* Removes and returns the next pod to schedule, or NULL. The caller then assumes, parks or retries
 * it. */
struct placement_pod *placement_next(struct placement *placement);
/* Acquires the selector counts for the pod's terms. Returns false if too few are left, which makes
 * the pod unschedulable. */
bool placement_count(const struct placement *placement, struct placement_pod *pod,
                     const struct tt_view *view);
/* Records that the run writes the pod: it binds the pod and charges `node`, or, if node is NULL,
 * reports that the pod is unschedulable. */
void placement_promise(struct placement *placement, size_t run, struct placement_pod *pod,
                       struct placement_node *node);
/* Nominates the pod for a node, which reserves the resources that its victims free. NULL clears the
 * nomination. */
void placement_nominate(struct placement_pod *pod, struct placement_node *node);
/* Marks a victim as being deleted by the preempting run, so that no other run selects it. */
void placement_send(struct placement_pod *victim);
/* Moves an unschedulable pod to a waiting list. */
void placement_wait(struct placement *placement, struct placement_pod *pod);
/* Puts a pod at the front of the queue after a failure that earlier pods of the pass may have
 * caused. */
void placement_retry(struct placement *placement, struct placement_pod *pod);

#endif
