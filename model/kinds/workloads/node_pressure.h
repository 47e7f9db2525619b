/* The pressure conditions that an agent reports for its Node, and the taints that follow from them.
 * Source: Kubernetes, "Taint Nodes by Condition".
 *
 * Ownership: returns static strings.
 * Thread: any.
 * Errors: none. */
#ifndef MODEL_KINDS_WORKLOADS_NODE_PRESSURE_H
#define MODEL_KINDS_WORKLOADS_NODE_PRESSURE_H

#include "base/str.h"

/* The condition of a Node that keeps pods that a restored, paused cluster lacks. Its message lists
 * the pods. It causes no taint. */
#define TT_NODE_ORPHANS_PRESENT "OrphanedPodsPresent"

/* The condition of a Node that starts no new pods of some namespaces, because they have recently
 * caused pressure. Its message is their comma-separated list. It causes no taint. */
#define TT_NODE_NAMESPACE_BACKOFF "NamespaceBackOff"

enum { TT_CRITICAL_PRIORITY = 2000000000 }; /* and above: exempt from eviction and backoff */

/* Reports whether `list`, the message of that condition, contains the namespace `ns`. */
static inline bool tt_node_backs_off(struct tt_str list, struct tt_str ns)
{
    for (struct tt_str item; list.len > 0 && tt_str_cut(&list, ',', &item);) {
        if (tt_str_eq(item, ns)) {
            return true;
        }
    }
    return false;
}

enum tt_pressure { TT_PRESSURE_MEMORY, TT_PRESSURE_DISK, TT_PRESSURE_PID, TT_PRESSURES };

/* Returns the type of the Node condition. */
static inline const char *tt_pressure_condition(enum tt_pressure pressure)
{
    static const char *const types[] = {"MemoryPressure", "DiskPressure", "PIDPressure"};
    return types[pressure];
}

/* Returns the key of the NoSchedule taint. */
static inline const char *tt_pressure_taint(enum tt_pressure pressure)
{
    static const char *const keys[] = {"node.kubernetes.io/memory-pressure",
                                       "node.kubernetes.io/disk-pressure",
                                       "node.kubernetes.io/pid-pressure"};
    return keys[pressure];
}

#endif
