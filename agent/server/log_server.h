/* Serves container logs to the API servers: GET /containerLogs/NAMESPACE/POD/CONTAINER?….
 *
 * A service of the agent's port. Answers 200 and the text, 400 for a container that has no log yet,
 * 404 for one that is not here. Ownership: keeps loop and sync. Thread: that of the loop. Errors:
 * answered. */
#ifndef AGENT_SERVER_LOG_SERVER_H
#define AGENT_SERVER_LOG_SERVER_H

#include "agent/pod/sync.h"
#include "agent/server/port.h"

struct log_server;
struct log_server_config {
    struct tt_loop *loop;         /* keeps */
    struct sync *sync;            /* keeps */
    const struct tt_clock *clock; /* keeps; wall time for sinceSeconds */
    const char *root;             /* kept; below it: logs/ */
};
struct log_server *log_server_new(const struct log_server_config *config);
struct port_service log_server_service(struct log_server *server);
/* After the port: no stream is left. Frees itself. */
void log_server_close(struct log_server *server, void (*closed)(void *ctx), void *ctx);

#endif
