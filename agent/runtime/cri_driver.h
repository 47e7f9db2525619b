/* The runtime driver for CRI runtimes such as containerd and CRI-O.
 *
 * Ownership: as in runtime.h.
 * Thread: the loop thread.
 * Errors: as in runtime.h. */
#ifndef AGENT_RUNTIME_CRI_DRIVER_H
#define AGENT_RUNTIME_CRI_DRIVER_H

#include "agent/runtime/runtime.h"
#include "base/loop.h"

struct devices;
struct cri_driver_config {
    const char *endpoint;    /* a unix:// URL or an absolute socket path */
    const char *root;        /* the agent's data directory */
    uint64_t pids_limit;     /* processes and threads per container; 0 = unlimited */
    bool raises_limits;      /* see kernel_limits.h */
    struct devices *devices; /* borrowed, and stopped before the driver closes; NULL = none */
};

/* Creates a container runtime driver that uses CRI, and the directory of its image pull records
 * under config->root. Does not check that the runtime is reachable. Copies `config`. Returns
 * TT_EBADREQUEST for an invalid endpoint. Free the driver with its ops->close. */
int cri_driver_new(struct tt_loop *loop, const struct cri_driver_config *config,
                   struct rt_driver **ret_driver, struct tt_err *err) TT_MUST_USE;
/* Logs and returns a static warning once after a pod has used containerd's systemd cgroup driver.
 * Otherwise returns NULL. Accepts NULL. */
const char *cri_driver_take_cgroup_warning(struct rt_driver *base);

#endif
