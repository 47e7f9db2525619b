/* Which node a pod gets: the one with the most room left and the fewest pods, of those that are
 * ready, schedulable, tolerated, selected, and have what it asks for.
 *
 * A full queue holds thousands of pods that ask for the same. The nodes are judged once for all of
 * them in a pass: while it plans, rooms only shrink, so scores only fall, and the first of a heap
 * whose score is still what it was is the best node. A test asserts that each pod gets the node
 * that looking at all of them would give it. To some pods it matters where others are: then any
 * node may become better, or fit, with each pod that is placed, and all that have room are looked
 * at for each (topology.h). Ownership: borrows nodes until the next begin, documents of pods while
 * their pass lives. Thread: one. Errors: none. */
#ifndef RECONCILER_CONTAINERS_SCHEDULER_RANKING_H
#define RECONCILER_CONTAINERS_SCHEDULER_RANKING_H

#include "reconciler/containers/scheduler/topology.h"

enum refusal {
    FITS,
    NOT_READY,
    UNSCHEDULABLE,
    TAINTED,
    NOT_SELECTED,
    WITHOUT_VOLUME,
    NO_CPU,
    NO_MEMORY,
    NO_POD_SLOT,
    NO_EXTRA,
    PORT_TAKEN,
    TOO_FAR,
    TOO_NEAR,
    UNWELCOME,
    UNEVEN,
    UNLABELLED,
    REFUSALS
};

/* What a pod asks for. */
struct demand {
    const struct tt_view *pod;        /* borrowed: its selector and tolerations */
    const struct room *room;          /* borrowed */
    struct tt_str node;               /* the only one that has its volumes; "": any */
    const struct placement_pod *self; /* borrowed: what others freed for it is not taken by it */
    const struct topology *topology;  /* borrowed: of its ranking, once it has one; or NULL */
};
struct ranked {
    struct placement_node *node; /* borrowed */
    double score;                /* as it was judged; by now it may be lower */
    double wish;                 /* part of it: how much the pod prefers this node */
};
/* The nodes in the eyes of pods that ask for the same. */
struct ranking {
    struct tt_view pod;               /* the first of them */
    struct room room;                 /* what each takes; lists are borrowed */
    int64_t priority;                 /* of each: what is kept for pods of less is free for them */
    const struct placement_pod *self; /* borrowed; the one it is for, unless is_shared */
    bool is_shared;                   /* other pods may use it */
    struct topology *topology;        /* owned; NULL: it does not matter where others are */
    size_t refuser_count;             /* of its cohort, when the topology was made */
    struct ranked *heap;              /* owned: nodes that fit, the best first; with a topology in
                                         no order, and those that only lack room are gone */
    size_t heap_size;                 /* entries there is memory for */
    size_t count;                     /* of heap in use */
    size_t refusals[REFUSALS];        /* nodes by what they said; exact when none fits */
    struct tt_str extra;    /* a resource it found too little of, of its room; empty: none */
    tt_i128 cpu_milli_free; /* the most that a node without enough of it has */
    tt_i128 memory_free;    /* likewise, in bytes */
};

/* May the pod go there, however much room there is? */
bool ranking_allows(const struct placement_node *node, const struct demand *demand);

struct rankings;
struct rankings *rankings_new(void);
void rankings_free(struct rankings *rankings); /* NULL is fine */
/* A pass begins: rooms may have grown, and nodes may have gone. */
void rankings_begin(struct rankings *rankings);
/* The node for the pod, whose room the caller charges to it before it asks again; NULL: it fits
 * nowhere, as *ret_ranking says, which is valid until the next call. *judged grows by the number of
 * nodes looked at. */
struct placement_node *rankings_choose(struct rankings *rankings, const struct placement *placement,
                                       const struct demand *demand,
                                       const struct ranking **ret_ranking, size_t *judged);

#endif
