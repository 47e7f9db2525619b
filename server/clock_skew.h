/* Measures how far the clocks of the other servers are from this server's clock, and reports the
 * result in the log and as a metric.
 *
 * Ownership: borrows the cluster, the TLS context and the loop.
 * Thread: the main loop; server_skew_write_metrics on any thread.
 * Errors: a server that does not respond has no measurement. */
#ifndef SERVER_CLOCK_SKEW_H
#define SERVER_CLOCK_SKEW_H

#include "base/loop.h"
#include "lib/tls/context.h"
#include "store/proposer.h"

struct server_skew;
/* Creates the monitor. `tls` is a client context for HTTP/2 with this server's certificate. */
struct server_skew *server_skew_new(struct tt_cluster *cluster, struct tt_tls_context *tls,
                                    struct tt_loop *loop);
/* Starts the next measurement if it is due. Call it about once a second. */
void server_skew_tick(struct server_skew *skew);
/* Cancels the running measurement. Call it when the loop stops. */
void server_skew_stop(struct server_skew *skew);
void server_skew_write_metrics(struct server_skew *skew, struct tt_buf *buf);
void server_skew_free(struct server_skew *skew);

#endif
