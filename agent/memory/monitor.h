/* The memory monitor, which directs OOM kills at the namespaces that overcommit the node. It
 * covers the allocations that are too fast for the eviction manager. See ADR 0574. Because it sums
 * the requests of each namespace, it also sets the namespaces' CPU weights.
 *
 * Ownership: borrows `loop` and `sync` until memory_monitor_stop, `overload` until the loop ends.
 * Thread: the loop thread. Cgroups are read on the thread pool.
 * Errors: a namespace whose usage is unknown counts as using nothing. */
#ifndef AGENT_MEMORY_MONITOR_H
#define AGENT_MEMORY_MONITOR_H

#include "agent/ingress/overload.h"
#include "agent/pod/sync.h"

struct memory_monitor;
/* Creates and starts the monitor. It also samples `overload`, which may be NULL. */
struct memory_monitor *memory_monitor_new(struct tt_loop *loop, struct sync *sync,
                                          struct overload *overload);
/* Stops the monitor. Accepts NULL. */
void memory_monitor_stop(struct memory_monitor *monitor);
/* Frees the monitor after the loop has ended. Accepts NULL. */
void memory_monitor_free(struct memory_monitor *monitor);

#endif
