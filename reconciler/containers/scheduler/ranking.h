/* Filters and scores nodes. A pod gets the feasible node with the most free resources and the
 * fewest pods, weighed against its price (price_score.h).
 *
 * The queue may hold thousands of pods with the same requirements, so nodes are evaluated once per
 * pass for all of them. Within a pass free resources only shrink and scores only fall, so the top
 * of a heap is the best node if its score is unchanged. A test asserts that this equals a full
 * scan. With inter-pod terms, each scheduled pod can improve any node, so all nodes with enough
 * resources are evaluated for each pod (topology.h).
 *
 * Ownership: borrows nodes until the next rankings_begin, and pod documents during their pass.
 * Thread: one.
 * Errors: none. */
#ifndef RECONCILER_CONTAINERS_SCHEDULER_RANKING_H
#define RECONCILER_CONTAINERS_SCHEDULER_RANKING_H

#include "reconciler/containers/scheduler/headroom.h"
#include "reconciler/containers/scheduler/topology.h"

enum filter_result {
    FITS,
    NOT_READY,
    UNSCHEDULABLE,
    DEDICATED,
    BACKS_OFF,
    TAINTED,
    NOT_SELECTED,
    WITHOUT_VOLUME,
    NO_CPU,
    NO_MEMORY,
    NO_POD_SLOT,
    NO_NAMESPACE_SLOT,
    NO_EXTRA,
    PORT_TAKEN,
    NO_HEADROOM,
    AFFINITY_MISMATCH,
    ANTI_AFFINITY_MISMATCH,
    EXISTING_ANTI_AFFINITY,
    SKEW_EXCEEDED,
    UNLABELLED,
    FILTER_RESULTS
};

/* The scheduling requirements of a pod. */
struct demand {
    const struct tt_view *pod;        /* borrowed; for its selector and tolerations */
    const struct resources *requests; /* borrowed */
    struct tt_str node;               /* the node of its volumes; "": any */
    const struct pod_info *self;      /* borrowed; its own nomination does not count as usage */
    const struct topology *topology;  /* borrowed from its ranking; may be NULL */
    const struct headroom *headroom;  /* borrowed; of its namespace; NULL: no limit */
};
struct ranked {
    struct node_info *node; /* borrowed */
    double score;           /* when last evaluated; may be lower now */
    double preference;      /* the node affinity and price part of `score` */
};
/* The ranked nodes for pods with the same requirements. */
struct ranking {
    struct tt_view pod;              /* the first of those pods */
    struct resources requests;       /* per pod; the maps are borrowed */
    int64_t priority;                /* nominations of lower priority are ignored */
    const struct pod_info *self;     /* borrowed; the pod it was built for */
    const struct headroom *headroom; /* borrowed from the current demand; may be NULL */
    bool is_shared;                  /* other pods may use it */
    struct topology *topology;       /* owned; NULL: no inter-pod terms apply */
    size_t anti_affinity_count;      /* of its cohort when `topology` was built */
    /* Owned heap of feasible nodes; with a topology, an unordered list of nodes with enough
     * resources. */
    struct ranked *heap;
    size_t heap_size; /* capacity of `heap` */
    size_t count;
    size_t rejections[FILTER_RESULTS]; /* nodes per filter result; exact if none fits */
    struct tt_str extra;               /* an insufficient extended resource; may be empty */
    tt_i128 cpu_milli_free;            /* the most free CPU on a node that lacks CPU */
    tt_i128 memory_free;               /* the most free bytes on a node that lacks memory */
};

/* Reports whether the node is ready, is not cordoned or dedicated to another namespace, and
 * satisfies the pod's tolerations, nodeSelector, required node affinity and demand->node. Checks
 * inter-pod terms only if demand->topology is set. Ignores resources, pod slots and host ports. */
bool ranking_allows(const struct node_info *node, const struct demand *demand);

struct rankings;
struct rankings *rankings_new(void);
void rankings_free(struct rankings *rankings); /* accepts NULL */
/* Invalidates the cached node rankings at the start of a scheduling pass, because resources may
 * have been freed and nodes deleted. */
void rankings_begin(struct rankings *rankings);
/* Returns the best node for the pod, or NULL if none fits, with the reasons in *ret_ranking, which
 * is valid until the next call. Call rankings_begin once per pass and sched_cache_count_terms for
 * the pod first, and charge the pod's requests to the node before the next call. Adds the number of
 * nodes examined to *work. */
struct node_info *rankings_choose(struct rankings *rankings, const struct sched_cache *cache,
                                  const struct demand *demand, const struct ranking **ret_ranking,
                                  size_t *work);

#endif
