/* Writes the memory settings of cgroups v1 and v2. `cgroup` is relative to the root of
 * the hierarchy, and all amounts are bytes.
 *
 * Ownership: arguments are borrowed.
 * Thread: any. Lowering a limit and setting scores can block.
 * Errors: ignored, because a cgroup or a process can disappear at any time. */
#ifndef AGENT_MEMORY_CGROUP_H
#define AGENT_MEMORY_CGROUP_H

#include "agent/metrics/counters.h"

#define MEMORY_UNLIMITED ((uint64_t)INT64_MAX)

/* Sets the hard limit. Cgroup v1 keeps the previous one if it cannot reclaim enough. */
void memory_cgroup_set_limit(const struct counters_host *host, const char *cgroup, uint64_t limit);
/* Sets the oom_score_adj of the processes in the children of `cgroup`. Skips those whose score is
 * not positive: sandboxes and the containers of Guaranteed pods. */
void memory_cgroup_set_score(const struct counters_host *host, const char *cgroup, int score);

#endif
