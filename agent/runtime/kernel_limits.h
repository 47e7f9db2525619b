/* Raises the kernel's limits for each user ID and for the whole machine, which one pod could
 * otherwise exhaust for all. Covers only objects that the kernel charges to the memory cgroup, so
 * that a pod's memory limits them instead. See ADR 0575.
 *
 * Ownership: arguments are borrowed.
 * Thread: any; no function blocks.
 * Errors: the first failure is reported. */
#ifndef AGENT_RUNTIME_KERNEL_LIMITS_H
#define AGENT_RUNTIME_KERNEL_LIMITS_H

#include "base/err.h"

/* Raises the sysctls that exist under `root`, normally /proc/sys. `is_unified` is set on a node
 * with cgroup v2. */
int kernel_limits_raise(const char *root, bool is_unified, struct tt_err *err) TT_MUST_USE;
/* Removes the limit on POSIX message queues from the container runtime that listens on
 * `socket_path`. New pods inherit the runtime's limit. See ADR 0698. */
int kernel_limits_raise_runtime(const char *socket_path, struct tt_err *err) TT_MUST_USE;

#endif
