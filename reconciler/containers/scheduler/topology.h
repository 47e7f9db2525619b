/* Where a pod may go in view of where others are: affinity and anti-affinity to pods, those of pods
 * that are there already, and spreading.
 *
 * Each term divides the nodes by a label (a zone, a host name) and looks at the pods of a headcount
 * in each part. What must hold is judged as kube-scheduler does; of what is wished, a part counts
 * by how full it is of those pods, compared with an even share.
 * Ownership: borrows nodes, headcounts and the pod's document while the pass lives. Thread: one.
 * Errors: none; where a headcount is missing, what must hold does not. */
#ifndef RECONCILER_CONTAINERS_SCHEDULER_TOPOLOGY_H
#define RECONCILER_CONTAINERS_SCHEDULER_TOPOLOGY_H

#include "reconciler/containers/scheduler/cache.h"

enum topology_lack {
    TOPOLOGY_FITS,
    TOPOLOGY_TOO_FAR,    /* from those that it must be near to */
    TOPOLOGY_TOO_NEAR,   /* to those that it keeps away from */
    TOPOLOGY_REFUSED,    /* by pods that keep it away */
    TOPOLOGY_UNEVEN,     /* there are too many already */
    TOPOLOGY_UNLABELLED, /* pods are to be spread over a label that the node does not have */
};

/* Does it matter to the pod where others are? Cheap, and false for most. */
bool topology_matters(const struct resident *resident);
struct topology;
/* The nodes in the eyes of pods of one cohort with the same terms. */
struct topology *topology_new(const struct placement *placement, const struct tt_view *pod,
                              const struct resident *resident);
void topology_free(struct topology *topology); /* NULL is fine */
/* Counts pods as they are now: before nodes are judged for the next pod. */
void topology_count(struct topology *topology);
/* node: its index in placement->nodes. */
enum topology_lack topology_judge(const struct topology *topology, size_t node);
/* How much the pod would rather be there than elsewhere, in thousandths of an even share. */
double topology_wish(const struct topology *topology, size_t node);
/* Is it one of those that the pod must be near to? Then it had better stay. */
bool topology_needs(const struct topology *topology, const struct resident *other);

#endif
