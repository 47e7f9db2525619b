/* Applies the hub's Deliveries for this site as ordinary objects in the local cluster.
 *
 * Each Delivery is reconciled with its local object whenever either changes, and every five
 * minutes. Only a Delivery with spec.remove deletes an object; a deleted Delivery or an unreachable
 * hub changes nothing.
 *
 * Ownership: borrows everything in the config.
 * Thread: the loop thread.
 * Errors: rejections are reported to the hub; other errors are logged and retried. */
#ifndef AGENT_SITE_DELIVER_H
#define AGENT_SITE_DELIVER_H

#include "api/client/api_client.h"
#include "base/clock.h"
#include "model/schema/registry.h"

struct deliver;
struct deliver_config {
    struct tt_loop *loop;         /* borrowed, as are all fields */
    struct tt_api_client *hub;    /* source of the Deliveries */
    struct tt_api_client *local;  /* the cluster to apply them to */
    struct tt_registry *registry; /* schemas for merging */
    const struct tt_clock *clock; /* for retry delays */
    const char *name;             /* site name */
    const char *owner;            /* the site's identity at the hub; marks ownership */
};
struct deliver *deliver_new(const struct deliver_config *config);
/* Starts applying the hub's Delivery objects for this site to the local cluster. */
int deliver_start(struct deliver *deliver, struct tt_err *err) TT_MUST_USE;
/* Writes a message to the empty `text` if a pause of the site blocks Deliveries, if the site
 * rejects an annotation, or if placed objects have no Delivery. Finds such objects only in
 * the kinds and namespaces of the delivered workloads. Accepts NULL. */
void deliver_describe_problems(const struct deliver *deliver, struct tt_buf *text);
/* Stops applying the hub's Deliveries and returns without waiting. Once its watches have closed and
 * its in-flight requests have finished, frees `deliver` and calls `closed`. Close the API clients
 * right after this call, to cancel those requests. */
void deliver_close(struct deliver *deliver, void (*closed)(void *ctx), void *ctx);

#endif
