/* The limits that both the servers and the agents apply to pods: the containers of one pod, and the
 * share of a node's pod slots that one namespace may use. The scheduler applies that share, and
 * agents apply it again because a pod can name its node.
 *
 * Ownership: none.
 * Thread: any.
 * Errors: none. */
#ifndef MODEL_KINDS_CORE_POD_SLOTS_H
#define MODEL_KINDS_CORE_POD_SLOTS_H

#include <stdint.h>

enum { TT_POD_CONTAINERS_MAX = 64 }; /* including init and ephemeral containers */

/* Returns how many of a node's `allocatable` pods may be in one namespace: 100 of the usual 110. At
 * most 10 slots are held back, and none on a node with fewer than 11. */
static inline int64_t tt_pod_slots_per_namespace(int64_t allocatable)
{
    return allocatable - (allocatable < 110 ? allocatable / 11 : 10);
}

#endif
