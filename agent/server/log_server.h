/* Serves container logs to the API servers: GET /containerLogs/NAMESPACE/POD/CONTAINER. The
 * pod must have the UID in the parameter podUID, if that is set.
 *
 * Ownership: borrows the loop and the sync.
 * Thread: the loop thread.
 * Errors: HTTP 400 if the container has no log yet; 404 if it is not on this node. */
#ifndef AGENT_SERVER_LOG_SERVER_H
#define AGENT_SERVER_LOG_SERVER_H

#include "agent/pod/sync.h"
#include "agent/server/port.h"

struct log_server;
struct log_server_config {
    struct tt_loop *loop;         /* borrowed */
    struct sync *sync;            /* borrowed */
    const struct tt_clock *clock; /* borrowed; for sinceSeconds */
    const char *root;             /* borrowed; logs are in ROOT/logs */
};
struct log_server *log_server_new(const struct log_server_config *config);
struct port_service log_server_service(struct log_server *server);
/* Closes and frees the log server asynchronously, then calls `closed`. Close the agent's HTTPS
 * server (port_close) first, so that no streams remain. */
void log_server_close(struct log_server *server, void (*closed)(void *ctx), void *ctx);

#endif
