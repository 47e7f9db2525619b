/* Counts stored objects by kind and state for /metrics, like kube-state-metrics. The leader counts
 * in the background, so a scrape costs the same for any number of objects.
 *
 * Ownership: borrows everything in the config; owns at most one low-priority thread.
 * Thread: the main loop; any for server_state_metrics_write.
 * Errors: an object that cannot be read counts as not ready. */
#ifndef SERVER_STATE_METRICS_H
#define SERVER_STATE_METRICS_H

#include "reconciler/engine/engine.h"

struct server_state_metrics;
/* Creates the collector. Uses the store, cluster, registry, clock, seal and crash guard of
 * `config`. Unless `has_thread` is set, server_state_metrics_tick does nothing. */
struct server_state_metrics *server_state_metrics_new(const struct tt_engine_config *config,
                                                      bool has_thread);
/* Cancels a count in progress and frees the collector. Accepts NULL. */
void server_state_metrics_free(struct server_state_metrics *collector);
/* Starts a background count if this server is the leader and no count is running. The first count
 * of a Raft term starts once the earlier entries are applied. Later ones require a new store
 * revision and a pause that grows with the CPU time of the last count. Call it periodically. */
void server_state_metrics_tick(struct server_state_metrics *collector);
/* Counts on the calling thread, for tests. The collector must have no thread. */
void server_state_metrics_count(struct server_state_metrics *collector);
/* Appends the Prometheus metrics of the last count, including those for events and costs. Appends
 * nothing unless this server is the leader and has completed a count in its current term. */
void server_state_metrics_write(struct server_state_metrics *collector, struct tt_buf *buf);

#endif
