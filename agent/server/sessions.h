/* Sessions in pods: a command, a container's own process, its ports.
 *
 * A service of the agent's port: /exec/NAMESPACE/POD/CONTAINER?command=…, /attach/… alike,
 * /portForward/NAMESPACE/POD, each with an upgrade. The runtime is asked for the session, and the
 * client's protocol goes to it as it is. /connect/NAMESPACE/POD/PORT leads to a port of the pod
 * itself, whatever is spoken there: the agent knows the pod's address, nobody can name another.
 * Answers 400 for what does not run, 404 for what is not here. Ownership: keeps loop, sync and
 * driver. Thread: that of the loop. Errors: answered. */
#ifndef AGENT_SERVER_SESSIONS_H
#define AGENT_SERVER_SESSIONS_H

#include "agent/pod/sync.h"
#include "agent/server/port.h"

struct sessions;
struct sessions_config {
    struct tt_loop *loop;     /* keeps */
    struct sync *sync;        /* keeps */
    struct rt_driver *driver; /* keeps; its close ends what is being opened */
};
struct sessions *sessions_new(const struct sessions_config *config);
/* services: room for one of each kind; the number of them. */
size_t sessions_services(struct sessions *sessions, struct port_service *services);
/* After the port: frees itself when the runtime has answered the last question. */
void sessions_close(struct sessions *sessions);

#endif
