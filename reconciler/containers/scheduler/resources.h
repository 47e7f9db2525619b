/* Resource amounts: pod requests, node capacity and their sums.
 *
 * Amounts are 128 bits wide, so sums of user input cannot overflow and additions can be undone.
 * Users also choose the number of resource names and ports, so the cost of an operation depends on
 * the added part, not on the size of the sum.
 *
 * Ownership: the struct owns its maps, which resources_fini frees. A zeroed struct is empty.
 * Thread: one.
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
        *extras; /* extended resources (devices, huge pages); may be NULL */
    struct tt_map *ports; /* use count per host port; may be NULL */
};
/* Computes a pod's requests: the sum over its containers or, if larger, the largest init container,
 * plus its overhead. Negative amounts count as 0. */
void room_of_pod(const struct tt_view *pod, struct room *ret_room);
void room_of_node(const struct tt_view *node, struct room *ret_room); /* status.allocatable */
void room_fini(struct room *room);                                    /* leaves it empty and reusable */
void room_add(struct room *sum, const struct room *part);
void room_take(struct room *sum, const struct room *part); /* `part` must have been added */

enum room_lack { ROOM_FITS, ROOM_CPU, ROOM_MEMORY, ROOM_PODS, ROOM_EXTRA, ROOM_PORT };
/* Returns the first resource of which `requests` exceeds `all` minus `used`. For
 * RESOURCES_NO_EXTRA, *ret_extra is the alphabetically first such name, borrowed from
 * `requests`. */
enum room_lack room_lacks(const struct room *all, const struct room *used,
                          const struct room *wanted, struct tt_str *ret_extra);

#endif
