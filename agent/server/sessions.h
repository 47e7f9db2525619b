/* Serves exec, attach and port forwarding on the agent's port. Every request needs an upgrade.
 *
 *   /exec/NAMESPACE/POD/CONTAINER?command=...
 *   /attach/NAMESPACE/POD/CONTAINER
 *   /portForward/NAMESPACE/POD
 *   /connect/NAMESPACE/POD/PORT
 *
 * The first three are proxied to the runtime's streaming server. /connect opens a raw connection to
 * a port of the pod; the agent supplies the pod's address, so a client cannot choose another.
 * The pod must have the UID in the parameter podUID, if that is set.
 *
 * Ownership: borrows the loop, the sync and the driver.
 * Thread: the loop thread.
 * Errors: HTTP 400 if the target is not running; 404 if it is not on this node. */
#ifndef AGENT_SERVER_SESSIONS_H
#define AGENT_SERVER_SESSIONS_H

#include "agent/pod/sync.h"
#include "agent/server/port.h"

struct sessions;
struct sessions_config {
    struct tt_loop *loop;     /* borrowed */
    struct sync *sync;        /* borrowed */
    struct rt_driver *driver; /* borrowed; closing it cancels pending sessions */
};
struct sessions *sessions_new(const struct sessions_config *config);
/* Writes the four HTTP handlers for /exec, /attach, /portForward and /connect to `services`, which
 * must have room for them, and returns their number. */
size_t sessions_services(struct sessions *sessions, struct port_service *services);
/* Frees `sessions` once the last runtime call has completed. Close the agent's HTTPS server
 * (port_close) first. */
void sessions_close(struct sessions *sessions);

#endif
