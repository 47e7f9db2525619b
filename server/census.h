/* Counts stored objects by kind and state for /metrics, like kube-state-metrics. The leader counts
 * in the background, so a scrape costs the same for any number of objects.
 *
 * Ownership: borrows everything in the config; owns one low-priority thread.
 * Thread: the main loop; any for server_census_write_metrics.
 * Errors: an object that cannot be read counts as not ready. */
#ifndef SERVER_CENSUS_H
#define SERVER_CENSUS_H

#include "reconciler/engine/engine.h"

struct server_census;
/* Creates the census. Uses the store, cluster, registry, clock and seal of `config`. */
struct server_census *server_census_new(const struct tt_engine_config *config);
/* Cancels a count in progress and frees the census. Accepts NULL. */
void server_census_free(struct server_census *census);
/* Starts a count if this server leads, the store has changed and the last count is old enough. */
void server_census_tick(struct server_census *census);
/* Appends the result of the last count. Appends nothing unless this server leads. */
void server_census_write_metrics(struct server_census *census, struct tt_buf *buf);

#endif
