/* A tutti server: wires all components together, starts them in order and stops them in reverse.
 *   keys → TLS contexts → pools → replica (log, store) → controllers → API workers → Raft
 *
 * Ownership: the server owns all components.
 * Thread: server_new, server_run and server_free on the main thread, whose loop handles signals,
 * certificate reloads and bootstrap writes; server_stop on any thread.
 * Errors: startup errors name the option or file; later fatal errors end the process. A failed
 * start is not cleaned up and can leave threads running, so the caller must then call _exit. */
#ifndef SERVER_SERVER_H
#define SERVER_SERVER_H

#include "base/version.h"
#include "server/server_options.h"

struct server;
int server_new(const struct server_options *options, struct server **ret_server,
               struct tt_err *err) TT_MUST_USE;
/* Starts Raft and the API threads, and blocks until SIGTERM, SIGINT or server_stop, after which it
 * stops them. Returns an error only if they fail to start. */
int server_run(struct server *server, struct tt_err *err) TT_MUST_USE;
void server_stop(struct server *server);
/* Frees a server after server_run has succeeded. */
void server_free(struct server *server);

#endif
