/* Limits the number of processes and threads of a container. CRI has no field for this limit, but
 * passes cgroup v2 settings through. With cgroup v1, the agent writes the limit itself.
 *
 * Ownership: arguments are borrowed.
 * Thread: any; only cgroup files are accessed.
 * Errors: the errno, reported with the path. */
#ifndef AGENT_RUNTIME_PIDS_LIMIT_H
#define AGENT_RUNTIME_PIDS_LIMIT_H

#include "base/str.h"

/* Reports whether the node uses cgroup v2 and has the pids controller. */
bool pids_limit_is_unified(void);
/* Sets pids.max in the cgroup v1 that containerd's cgroupfs driver creates for a started container.
 * Fails if that cgroup does not exist, which is also the case once the container has exited. */
int pids_limit_write_v1(const char *container_id, const char *limit,
                        struct tt_err *err) TT_MUST_USE;

#endif
