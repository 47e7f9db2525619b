/* Responds to the health checks of external load balancers on healthCheckNodePort: 200 if this node
 * has a ready endpoint of the Service, and 503 otherwise. The rules translate all such ports to one
 * listener.
 *
 * Ownership: embedded in its owner, which must live until the loop has ended.
 * Thread: the network thread.
 * Errors: the kernel's errno with the operation. */
#ifndef AGENT_NETWORK_PROXY_HEALTH_H
#define AGENT_NETWORK_PROXY_HEALTH_H

#include "agent/network/proxy/table.h"
#include "base/loop.h"

struct health_server {
    const struct services *services; /* borrowed; NULL = not open */
    uv_poll_t poll;
    int fd;
};
/* Starts serving health checks on services->gateway, port TT_HEALTH_CHECK_PORT. Borrows `services`
 * until health_server_close. Does nothing if the server is already open. */
int health_server_open(struct health_server *server, struct tt_loop *loop,
                       const struct services *services, struct tt_err *err) TT_MUST_USE;
void health_server_close(struct health_server *server);

#endif
