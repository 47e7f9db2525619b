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

struct resources {
    tt_i128 cpu_milli;            /* thousandths of a core */
    tt_i128 memory;               /* bytes */
    tt_i128 pods;                 /* a count; 1 for one pod */
    struct tt_map *extras;        /* ephemeral-storage, devices, huge pages; may be NULL */
    struct packed_extras *packed; /* replaces `extras` in the requests of a pod; may be NULL */
    struct tt_map *ports;         /* use count per host port; may be NULL */
};
/* Computes a pod's requests. Each resource is the sum over its containers and sidecars or, if
 * larger, the peak of an init container plus the sidecars started before it; the pod's overhead is
 * then added. A decrease counts only once the node has applied it. Includes its host ports and a
 * pod count of 1. Invalid and negative amounts count as 0. The caller frees *ret_res with
 * resources_fini, and must not use it as a sum. */
void resources_of_pod(const struct tt_view *pod, struct resources *ret_res);
/* Reads a Node's status.allocatable into *ret_res, which the caller frees with resources_fini. A
 * missing or zero pod limit becomes 110. Missing ephemeral-storage, as in the template of a pool,
 * is unlimited. */
void resources_of_node(const struct tt_view *node, struct resources *ret_res);
/* Frees the maps of `res`, leaving it empty and reusable. */
void resources_fini(struct resources *res);
/* Returns the amount of the resource `name` other than "pods", in the unit of its member. */
tt_i128 resources_amount(const struct resources *res, struct tt_str name);
/* Stores the name, borrowed, of the next resource other than CPU, memory and pods, or returns false
 * at the end. Start with *cursor set to 0. */
bool resources_next_extra(const struct resources *res, size_t *cursor, struct tt_str *ret_name);
/* Ignores those extended resources in a pod's `requests` that would give `used`, the sum of
 * `pod_count` pods on a node with the capacity `all`, too many names (ADR 0684). */
void resources_limit_extras(struct resources *requests, const struct resources *all,
                            const struct resources *used, size_t pod_count);
/* Reverts resources_limit_extras for the resources that `all` now has, and adds them to `used`. */
void resources_restore_extras(struct resources *requests, const struct resources *all,
                              struct resources *used, size_t pod_count);
void resources_add(struct resources *sum, const struct resources *part);
/* Subtracts the amounts in `part` from `sum`, to which they must have been added before. */
void resources_subtract(struct resources *sum, const struct resources *part);
/* Adds (sign 1) or subtracts (sign -1) those amounts in `part` that resources_check reads for
 * `requests`, and leaves the other extended resources and ports in `sum` unspecified. The cost
 * depends on the smaller of `part` and `requests`, so other pods cannot make an attempt slow. */
void resources_add_relevant(struct resources *sum, const struct resources *part, int sign,
                            const struct resources *requests);

enum resources_fit {
    RESOURCES_FIT,
    RESOURCES_NO_CPU,
    RESOURCES_NO_MEMORY,
    RESOURCES_NO_PODS,
    RESOURCES_NO_EXTRA,
    RESOURCES_NO_PORT
};
/* Checks whether `requests` fits in the capacity `all` minus `used`. Returns RESOURCES_FIT or the
 * first insufficient resource. For RESOURCES_NO_EXTRA, *ret_extra is the alphabetically first
 * insufficient extended resource, borrowed from `requests`. */
enum resources_fit resources_check(const struct resources *all, const struct resources *used,
                                   const struct resources *requests, struct tt_str *ret_extra);

#endif
