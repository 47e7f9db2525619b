/* The cgroup of a pod, /k8s.io/ns-NAMESPACE/pod-UID, which contains those of its containers. It
 * outlives them, so memory that a terminated container leaves in a volume still counts towards the
 * pod's limit. See ADR 0444.
 *
 * Ownership: arguments are borrowed.
 * Thread: the loop thread, so that a removal cannot race with a creation.
 * Errors: the errno, reported with the path. */
#ifndef AGENT_RUNTIME_POD_CGROUP_H
#define AGENT_RUNTIME_POD_CGROUP_H

#include "agent/pod/pod.h"

#define POD_CGROUP_MOUNT "/sys/fs/cgroup"
enum { POD_CGROUP_SIZE = 160 };

/* Formats the pod's cgroup, relative to the root of a hierarchy. */
void pod_cgroup_path(const struct pod *pod, char out[POD_CGROUP_SIZE]);
/* Creates the pod's cgroup below `mount` if necessary, and sets its CPU weight and its CPU and
 * memory limits from the containers' allocated sizes. Ignores a failure to set the CPU limit. */
int pod_cgroup_apply(const char *mount, bool is_unified, const struct pod *pod,
                     struct tt_err *err) TT_MUST_USE;
/* Sets the CPU weight of a namespace's `cgroup` below `mount` from the total requests of its pods
 * (ADR 0825). Succeeds if the cgroup does not exist. Any thread may call this function. */
int pod_cgroup_set_namespace_weight(const char *mount, bool is_unified, const char *cgroup,
                                    int64_t cpu_milli, struct tt_err *err) TT_MUST_USE;
/* Freezes or thaws the pod's cgroup below `mount`. Waits up to about a second for a freeze. Ignores
 * failures. Any thread may call this function. */
void pod_cgroup_freeze(const char *mount, const struct pod *pod, bool is_frozen);
/* Thaws the cgroups of all pods below `mount`. */
void pod_cgroup_thaw_all(const char *mount);
/* Removes the cgroup of the pod `uid` below `mount` if it is empty, and then that of its namespace
 * if that is empty too. Ignores failures. */
void pod_cgroup_remove(const char *mount, const char *uid);

#endif
