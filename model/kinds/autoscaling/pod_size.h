/* The CPU and memory of a container, and the rules for resizing them in place (pods/resize).
 * Source: Kubernetes, "Resize CPU and Memory Resources assigned to Containers".
 *
 * Ownership: arguments are borrowed.
 * Thread: any.
 * Errors: an absent, invalid or negative amount reads as 0. */
#ifndef MODEL_KINDS_AUTOSCALING_POD_SIZE_H
#define MODEL_KINDS_AUTOSCALING_POD_SIZE_H

#include "lib/json/json.h"
#include "model/schema/quantity.h"

enum tt_resource { TT_CPU, TT_MEMORY, TT_RESOURCES }; /* in millicores and in bytes */
/* Amounts saturate here, so that sums over all containers of a node cannot overflow. */
#define TT_AMOUNT_MAX (INT64_C(1) << 48)

/* Holds the largest size that each container may still have after a decrease, for ResourceQuotas
 * (ADR 0505). Admission sets it, and a status write with an empty value removes it. The entries are
 * in the order of `containers` and then `initContainers`, separated by commas:
 * NAME=CPU_REQUEST/CPU_LIMIT/MEMORY_REQUEST/MEMORY_LIMIT. */
#define TT_HELD_SIZES_ANNOTATION "tutti.dev/held-resources"

struct tt_size {
    int64_t requests[TT_RESOURCES], limits[TT_RESOURCES]; /* 0: not set */
};

/* Returns "cpu" or "memory". */
const char *tt_resource_name(enum tt_resource resource);
/* Converts a quantity to millicores or bytes, rounded up and limited to TT_AMOUNT_MAX. */
int64_t tt_amount_parse(enum tt_resource resource, struct tt_str quantity);
/* Returns the amount of a resource in a resource list, such as `requests`. */
int64_t tt_amount_of(enum tt_resource resource, yyjson_val *list);
/* Writes an amount as a canonical quantity to `out` and returns it. */
struct tt_str tt_amount_format(enum tt_resource resource, int64_t amount,
                               char out[TT_QUANTITY_TEXT_SIZE]);
/* Returns the size in the `resources` of a container or of a container status. A missing request
 * defaults to the limit. */
struct tt_size tt_size_of(yyjson_val *container);
/* Returns the size in the `resources` of a mutable container. Unlike in tt_size_of, a missing
 * request is 0 and does not default to the limit. */
struct tt_size tt_size_of_mut(yyjson_mut_val *container);
/* Reports whether the request or the limit of a resource differs. */
bool tt_size_differs(const struct tt_size *a, const struct tt_size *b, enum tt_resource resource);
bool tt_size_equal(const struct tt_size *a, const struct tt_size *b);
/* Reports whether any request or limit of `a` is greater than that of `b`. */
bool tt_size_exceeds(const struct tt_size *a, const struct tt_size *b);
/* Consumes the first entry of *held, a value of TT_HELD_SIZES_ANNOTATION, and returns its size. */
struct tt_size tt_held_size_next(struct tt_str *held);
/* Reports whether the container's resizePolicy requires a restart to go from size `a` to `b`. */
bool tt_size_needs_restart(yyjson_val *container, const struct tt_size *a, const struct tt_size *b);

/* Returns "BestEffort", "Burstable" or "Guaranteed". */
const char *tt_pod_qos_class(yyjson_mut_val *pod);
/* Reports whether any container of two versions of a pod differs in its resources. */
bool tt_pod_is_resized(yyjson_mut_val *pod, yyjson_mut_val *old);
/* Appends the value of TT_HELD_SIZES_ANNOTATION that `pod`, an update of `old`, must have. That is
 * the stored value, unless the update decreases the size of a pod that has a node. */
void tt_pod_held_sizes(yyjson_mut_val *pod, yyjson_mut_val *old, struct tt_buf *out);
/* Adds a cause for each forbidden change from the stored pod `old` to `pod`: changing the QoS
 * class, a resource other than CPU and memory, or the size of a non-sidecar init container;
 * removing a request or limit; or a resize that needs a restart without restartPolicy Always. Does
 * not compare fields outside the containers' `resources`. */
void tt_pod_validate_resize(struct tt_issues *causes, yyjson_mut_val *pod, yyjson_mut_val *old);

#endif
