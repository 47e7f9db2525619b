/* Completes the runtime's state with the containers that only the pod's status remembers. Without
 * them, a container that was removed from the runtime would appear as waiting and run again.
 *
 * Ownership: the result borrows from the status, the snapshot and `storage`.
 * Thread: any.
 * Errors: none. */
#ifndef AGENT_RUNTIME_RECALL_H
#define AGENT_RUNTIME_RECALL_H

#include "agent/pod/pod.h"
#include "agent/runtime/snapshot.h"

/* Returns `observed` plus a terminated instance for each container that has none although `status`
 * says that it has started. One that was last seen running has the reason ContainerStatusUnknown
 * and ends at `now_ms`. The caller frees *ret_storage, which is NULL if nothing was added. */
struct rt_pod recall_containers(const struct pod *pod, yyjson_val *status, struct rt_pod observed,
                                uint64_t now_ms, struct rt_container **ret_storage);

#endif
