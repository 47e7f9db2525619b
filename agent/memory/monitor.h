/* The memory monitor, which confines OOM kills to the namespaces that overcommit the node. It
 * covers the allocations that are too fast for the eviction manager. See ADR 0574.
 *
 * Ownership: borrows `loop` and `sync` until memory_monitor_stop.
 * Thread: the loop thread. Cgroups are read and written on the thread pool.
 * Errors: a namespace whose usage is unknown is left unchanged. */
#ifndef AGENT_MEMORY_MONITOR_H
#define AGENT_MEMORY_MONITOR_H

#include "agent/pod/sync.h"

struct memory_monitor;
/* Creates and starts the monitor. `threshold` is the eviction threshold for memory, in bytes. If it
 * is 0, the monitor enforces nothing. */
struct memory_monitor *memory_monitor_new(struct tt_loop *loop, struct sync *sync,
                                          int64_t threshold);
/* Schedules an early sample, because a pod may be starting. Accepts NULL. */
void memory_monitor_wake(struct memory_monitor *monitor);
/* Stops the monitor. Accepts NULL. */
void memory_monitor_stop(struct memory_monitor *monitor);
/* Removes the limits and frees the monitor after the loop has ended. Accepts NULL. */
void memory_monitor_free(struct memory_monitor *monitor);

#endif
