/* Resolves a resourceFieldRef: a container's request or limit as an integer.
 *
 * A missing limit resolves to the node's allocatable amount, since applications size their heaps
 * and thread pools by it. Source: Kubernetes API, ResourceFieldSelector.
 *
 * Ownership: the result is allocated in the arena.
 * Thread: any.
 * Errors: TT_EBADREQUEST for an invalid resource, container or divisor; TT_ETOOLARGE. */
#ifndef AGENT_POD_RESOURCE_FIELD_H
#define AGENT_POD_RESOURCE_FIELD_H

#include "agent/pod/env.h"

/* Resolves the resourceFieldRef `reference` to the request or limit in a container's spec, divided
 * by the divisor and rounded up, as a decimal string. An unset request yields 0, and an unset or
 * zero limit the node's allocatable amount. `own` is the default container; it is NULL for volumes,
 * where containerName is required. */
int resource_field(const struct env_context *context, const struct pod_container *own,
                   yyjson_val *reference, struct tt_arena *arena, const char **ret_value,
                   struct tt_err *err) TT_MUST_USE;

#endif
