/* The oom_score_adj of containers. The kernel kills the process for which the sum of this score and
 * its usage, in thousandths of the memory, is highest. See ADR 0574.
 *
 * Ownership: arguments are borrowed.
 * Thread: the loop thread; any for oom_score_apply.
 * Errors: those of the system calls. */
#ifndef AGENT_MEMORY_OOM_SCORE_H
#define AGENT_MEMORY_OOM_SCORE_H

#include "agent/metrics/counters.h"
#include "agent/pod/pod.h"

enum { OOM_SCORE_MAX = 1000 };

/* Returns the score with which the pod's containers start. The QoS classes have the same order as
 * in Kubernetes, but a process within the pod's requests ranks below any with OOM_SCORE_MAX. */
int oom_score_of(const struct pod *pod);
/* Sets the score of the containers in the pod's `cgroup`. Can block. Continues after an error,
 * and returns the last one. The exit of a process or container is not an error. */
int oom_score_apply(const struct counters_host *host, const char *cgroup, int score,
                    struct tt_err *err) TT_MUST_USE;

#endif
