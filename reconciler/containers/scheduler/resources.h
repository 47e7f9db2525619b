/* Room: what a pod asks for, what a node has, and sums of it. Amounts are wide enough that no sum
 * of what users write overflows, and that what was added can be taken away again. Users also choose
 * how many names and ports there are: work grows with what is added, not with what is there.
 *
 * Ownership: a room owns its lists; room_fini frees them, zeroes are an empty room. Thread: one.
 * Errors: none. */
#ifndef RECONCILER_CONTAINERS_SCHEDULER_RESOURCES_H
#define RECONCILER_CONTAINERS_SCHEDULER_RESOURCES_H

#include "base/intmath.h"
#include "base/map.h"
#include "reconciler/engine/pass.h"

struct room {
    tt_i128 cpu_milli; /* thousandths of a core */
    tt_i128 memory;    /* bytes */
    tt_i128 pods;      /* a count; 1 for one pod */
    struct tt_map
        *extras; /* what we know only by name (devices, huge pages) → amount; may be NULL */
    struct tt_map *ports; /* of the node, that are taken → how often; may be NULL */
};
/* What a pod asks for: the sum over its containers, or the largest init container if that is more,
 * and its overhead; a negative amount counts as nothing. */
void room_of_pod(const struct tt_view *pod, struct room *ret_room);
void room_of_node(const struct tt_view *node, struct room *ret_room); /* status.allocatable */
void room_fini(struct room *room);                                    /* and an empty room again */
void room_add(struct room *sum, const struct room *part);
void room_take(struct room *sum, const struct room *part); /* which was added before */

enum room_lack { ROOM_FITS, ROOM_CPU, ROOM_MEMORY, ROOM_PODS, ROOM_EXTRA, ROOM_PORT };
/* The first thing that `wanted` does not find in `all` besides what is used. *ret_extra names it
 * for ROOM_EXTRA, borrowed from wanted: the first by name. */
enum room_lack room_lacks(const struct room *all, const struct room *used,
                          const struct room *wanted, struct tt_str *ret_extra);

#endif
