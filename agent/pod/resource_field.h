/* What resourceFieldRef says: a request or limit of a container as a whole number.
 *
 * A container without a limit may use all that pods may use of the node, and that is what it is
 * told: programs size their heaps and threads by it.
 * Ownership: the text lives in the arena. Thread: any. Errors: TT_EBADREQUEST for a resource,
 * container or divisor that makes no sense · TT_ETOOLARGE. Source: Kubernetes API,
 * ResourceFieldSelector. */
#ifndef AGENT_POD_RESOURCE_FIELD_H
#define AGENT_POD_RESOURCE_FIELD_H

#include "agent/pod/env.h"

/* own: meant when the reference names no container; NULL (of a volume): it has to. */
int resource_field(const struct env_context *context, const struct pod_container *own,
                   yyjson_val *reference, struct tt_arena *arena, const char **ret_value,
                   struct tt_err *err) TT_MUST_USE;

#endif
