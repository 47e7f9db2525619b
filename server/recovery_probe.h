/* Fences this server if a member at one of its --join addresses belongs to a cluster that a
 * recovery created from this one. The peer link does the same, but only if that member has kept its
 * peer address (docs/adr/0631).
 *
 * Ownership: keeps everything in the configuration.
 * Thread: the main loop.
 * Errors: an address that does not respond is probed again in the next round. */
#ifndef SERVER_RECOVERY_PROBE_H
#define SERVER_RECOVERY_PROBE_H

#include "raft/replica.h"
#include "server/server_options.h"

struct server_recovery_probe;
struct server_recovery_probe_config {
    const struct server_options *options;
    const char *trust_domain;
    struct tt_cluster *cluster;
    struct tt_tls_context *tls; /* an HTTP client context that receives revocations */
    struct tt_loop *loop;
    void (*fatal)(void *ctx, const struct tt_err *err); /* exits the process; `ctx` is NULL */
};
struct server_recovery_probe *
server_recovery_probe_new(const struct server_recovery_probe_config *config);
/* Starts a round of requests if one is due. Call it about once a second. */
void server_recovery_probe_tick(struct server_recovery_probe *probe);
/* Cancels the current round, so that the loop can end. */
void server_recovery_probe_stop(struct server_recovery_probe *probe);
/* Frees the probe after the loop has ended. Accepts NULL. */
void server_recovery_probe_free(struct server_recovery_probe *probe);

#endif
