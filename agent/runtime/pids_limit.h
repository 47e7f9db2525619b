/* Limits the processes and threads of each container, each namespace and all pods together. The
 * runtime creates a container's cgroup as /k8s.io/ns-NAMESPACE/pod-UID/ID; the agent configures
 * the parents. CRI has no field for a container's limit, but passes cgroup v2 settings through.
 * With cgroup v1, the agent writes that limit too. See ADR 0367.
 *
 * Ownership: arguments are borrowed.
 * Thread: any; only files below /sys/fs/cgroup and /proc/sys are accessed.
 * Errors: the errno, reported with the path. */
#ifndef AGENT_RUNTIME_PIDS_LIMIT_H
#define AGENT_RUNTIME_PIDS_LIMIT_H

#include "base/str.h"

enum { PIDS_CGROUP_SIZE = 80 };

/* Reports whether the node uses cgroup v2 and has the pids controller. */
bool pids_limit_is_unified(void);
/* Formats "/k8s.io/ns-NAMESPACE", the parent cgroup of the pods of the namespace `ns`. */
void pids_limit_cgroup(const char *ns, char out[PIDS_CGROUP_SIZE]);
/* Creates /k8s.io and the namespace's `cgroup` if necessary, and sets their pids.max. All pods
 * together get 80% of the kernel's pid_max or threads-max, whichever is lower, and the namespace
 * gets three quarters of that. */
int pids_limit_prepare(bool is_unified, const char *cgroup, struct tt_err *err) TT_MUST_USE;
/* Writes `limit` to pids.max of a started container's cgroup v1, which containerd's cgroupfs driver
 * creates below `cgroup`, the cgroup of the pod. Fails if the container's cgroup does not exist,
 * which is also the case once the container has exited. */
int pids_limit_write_v1(const char *cgroup, const char *container_id, const char *limit,
                        struct tt_err *err) TT_MUST_USE;

#endif
