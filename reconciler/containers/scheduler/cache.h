/* What the scheduler keeps of nodes and pods from the changes of the store: who has how much room
 * left, and who waits for a node.
 *
 *   new ──looked at──▶ promised: its room is charged to a node ──observed──▶ bound
 *                │         └──its run began anew──▶ new: that was never committed
 *                ├──▶ waiting: fits nowhere ──room is freed, nodes change──▶ again
 *                ├──▶ waiting: its terms are not counted ──headcounts are freed──▶ again
 *                └──▶ dropped: no plan can be made for it as it is
 * Pods of higher priority go first, of equal ones new pods before those that are looked at again.
 * Several runs plan side by side, each with one commit out at a time: what one has promised counts
 * for the others at once. Ownership: copies what it keeps. Thread: one. Errors: none. */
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
    struct tt_arena *arena;  /* owned; of root; NULL: there is no such Node, pods only name it */
    struct tt_view view;     /* root only, as it was observed last */
    bool is_ready;           /* says so, and stays */
    bool is_closed;          /* spec.unschedulable */
    yyjson_val *taints;      /* NULL: none */
    struct room all;         /* what it has */
    struct room used;        /* by pods that are bound or promised to it, and not finished */
    size_t index;            /* in nodes, while there is such a Node */
    uint32_t place;          /* in the census: no other has it */
    struct tt_list pods;     /* struct placement_pod by on_node: those that `used` is of */
    struct tt_list nominees; /* likewise by nomination: pods that others made way for here */
};
struct placement_pod {
    struct tt_list link;            /* in fresh, again, waiting or promised; unlinked otherwise */
    struct tt_list on_node;         /* in node->pods; self otherwise */
    struct tt_list nomination;      /* in nominee->nominees; self otherwise */
    struct placement_node *node;    /* that room is charged to; NULL: none */
    struct placement_node *nominee; /* where others make way for it; NULL: nowhere */
    struct room room;               /* what it takes */
    struct resident resident;       /* who it is to others */
    int64_t priority;               /* higher ones go first */
    bool is_ending;                 /* it is being deleted */
    bool is_sent;                   /* by a run whose commit was not observed yet */
    bool is_daemon;                 /* of a DaemonSet, which binds its pods itself */
    bool is_counted;                /* it holds the headcounts of all its terms that must hold */
    struct tt_str key;              /* of the object, behind the struct */
};
struct placement {
    struct tt_map *pods_by_key;              /* key → struct placement_pod, owned */
    struct tt_map *nodes_by_name;            /* name → struct placement_node, owned */
    struct placement_node **nodes;           /* owned array of those with a Node, in no order */
    size_t node_count;                       /* of nodes */
    struct tt_list fresh;                    /* pods never looked at since they changed */
    struct tt_list again;                    /* pods that fitted nowhere before something changed */
    struct tt_list waiting;                  /* pods that fit nowhere as things are */
    struct tt_list waiting_for_others;       /* likewise, and others that come may help them */
    struct tt_list waiting_for_headcounts;   /* pods that are not counted: there are none left */
    struct census *census;                   /* owned; of pods, by where they are */
    uint32_t place_count;                    /* places that there are in it */
    uint32_t *free_places;                   /* owned; of them those that no node has */
    size_t free_place_count;                 /* of free_places */
    struct tt_list promised[PLACEMENT_RUNS]; /* pods that a run wrote to, not observed yet */
};

struct placement *placement_new(void);
void placement_free(struct placement *placement); /* NULL is fine */
/* Follow one change; true when there are pods to look at. */
bool placement_see_node(struct placement *placement, struct tt_observer *observer,
                        const struct tt_change *change, struct tt_str name);
bool placement_see_pod(struct placement *placement, struct tt_observer *observer,
                       const struct tt_change *change);
bool placement_see_namespace(struct placement *placement, struct tt_observer *observer,
                             const struct tt_change *change, struct tt_str name);
/* A claim or a class of storage changed: some who wait may wait for that. */
bool placement_see_claim(struct placement *placement);

/* A run that has nothing out, as far as was observed; else any. */
size_t placement_idle_run(const struct placement *placement);
/* A run plans: its last commit is over and observed, or never was. */
void placement_begin(struct placement *placement, size_t run);
/* The next pod to look at, which the caller then hands on; NULL: there is none. */
struct placement_pod *placement_next(struct placement *placement);
/* Holds the headcounts that the pod's terms are about. False: there are too few left, and without
 * them it may go nowhere. */
bool placement_count(const struct placement *placement, struct placement_pod *pod,
                     const struct tt_view *view);
/* The run writes to the pod: binds it to the node, whose room it takes, or (NULL) says why not. */
void placement_promise(struct placement *placement, size_t run, struct placement_pod *pod,
                       struct placement_node *node);
/* Others make way for it on this node: what they free is kept for it. NULL: no longer. */
void placement_nominate(struct placement_pod *pod, struct placement_node *node);
/* The run that nominates somebody in its place deletes it: nobody else does. */
void placement_send(struct placement_pod *victim);
/* It fits nowhere. */
void placement_wait(struct placement *placement, struct placement_pod *pod);
/* It could not be planned, and others before it may be to blame: the next run begins with it. */
void placement_retry(struct placement *placement, struct placement_pod *pod);

#endif
