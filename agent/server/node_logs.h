/* Serves the node's /var/log and the agent's health to the API servers, for nodes/NAME/proxy.
 *
 * Ownership: a read on the thread pool owns its state and outlives a cancelled request.
 * Thread: the loop thread; files are read on the thread pool.
 * Errors: 404 for anything but a directory or a regular file below /var/log. */
#ifndef AGENT_SERVER_NODE_LOGS_H
#define AGENT_SERVER_NODE_LOGS_H

#include "agent/server/port.h"

/* Returns the service for GET /logs/PATH, which responds with the last 4 MiB of the file
 * /var/log/PATH, or with the names in that directory that do not start with ".". Borrows the
 * loop. */
struct port_service node_logs_service(struct tt_loop *loop);
/* Returns the service for GET /healthz, which always responds with 200 "ok" and checks nothing. */
struct port_service node_health_service(void);

#endif
