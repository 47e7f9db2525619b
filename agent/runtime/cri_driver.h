/* The runtime driver for CRI runtimes such as containerd and CRI-O.
 *
 * Ownership: as in runtime.h.
 * Thread: the loop thread.
 * Errors: as in runtime.h. */
#ifndef AGENT_RUNTIME_CRI_DRIVER_H
#define AGENT_RUNTIME_CRI_DRIVER_H

#include "agent/runtime/runtime.h"
#include "base/loop.h"

/* Creates a container runtime driver that uses CRI at `endpoint`, a unix:// URL or an absolute
 * socket path, which is copied. Free it with its ops->close. */
int cri_driver_new(struct tt_loop *loop, const char *endpoint, struct rt_driver **ret_driver,
                   struct tt_err *err) TT_MUST_USE;

#endif
