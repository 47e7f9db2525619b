/* Keeps two agents from using the same resources of a machine (ADR 0814).
 *
 * Ownership: a lock is held until its descriptor is closed or the process exits.
 * Thread: any thread that may block.
 * Errors: TT_EBUSY if another agent holds a lock. A lock that is unavailable for another reason,
 * such as a read-only file system, is logged and skipped. */
#ifndef AGENT_HOST_LOCKS_H
#define AGENT_HOST_LOCKS_H

#include "base/str.h"

struct locks_config {
    const char *root; /* resolved path of the data directory */
    const char *runtime_endpoint;
    const char *listen_host;
    uint16_t listen_port;
};
/* Locks the data directory and the container runtime until the process exits, and checks that the
 * port is free. Waits up to `wait_ms` for a previous agent to exit. */
int locks_acquire(const struct locks_config *config, unsigned wait_ms,
                  struct tt_err *err) TT_MUST_USE;
/* Locks the pod network of this network namespace. *fd must be -1 before the first call, and the
 * caller closes it unless it is negative. A refusal is permanent, so that the caller cannot take
 * the network while its owner restarts. */
int locks_acquire_network(int *fd, struct tt_err *err) TT_MUST_USE;

#endif
