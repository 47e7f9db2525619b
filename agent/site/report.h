/* Sends the site's heartbeat to the hub every 12 s, with its version, ready nodes and their
 * resources. The hub times heartbeats by its own clock and so detects missed ones.
 *
 * Ownership: borrows everything in the config.
 * Thread: the loop thread.
 * Errors: logged, reported in the Site's status.message, and retried at the next interval. No
 * heartbeat is sent while the local cluster is unreachable. */
#ifndef AGENT_SITE_REPORT_H
#define AGENT_SITE_REPORT_H

#include "api/client/api_client.h"
#include "base/clock.h"

struct deliver;
struct report;
struct report_config {
    struct tt_loop *loop;          /* borrowed, as are all fields */
    struct tt_api_client *hub;     /* receives the heartbeat */
    struct tt_api_client *local;   /* source of the status */
    const struct tt_clock *clock;  /* wall time makes each heartbeat distinct */
    const struct deliver *deliver; /* source of the orphaned objects */
    const char *name;              /* site name */
    /* Called once, when the agent may act for the Site: the hub has recorded no other cluster. */
    void (*accepted)(void *ctx);
    void *ctx;
};
struct report *report_new(const struct report_config *config);
/* Starts the next report now, unless one is being prepared. */
void report_refresh(struct report *report);
/* Stops sending the site's heartbeats to the hub. Frees `report` and calls `closed` once any
 * in-flight request has finished. */
void report_close(struct report *report, void (*closed)(void *ctx), void *ctx);

#endif
