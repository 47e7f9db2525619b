/* The pressure conditions that an agent reports for its Node, and the taints that follow from them.
 * Source: Kubernetes, "Taint Nodes by Condition".
 *
 * Ownership: returns static strings.
 * Thread: any.
 * Errors: none. */
#ifndef MODEL_KINDS_WORKLOADS_NODE_PRESSURE_H
#define MODEL_KINDS_WORKLOADS_NODE_PRESSURE_H

/* The condition of a Node that keeps pods that a restored, paused cluster lacks. Its message lists
 * the pods. It causes no taint. */
#define TT_NODE_ORPHANS_PRESENT "OrphanedPodsPresent"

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
