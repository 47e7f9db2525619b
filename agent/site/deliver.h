/* Does what home wants: its Deliveries for this site become ordinary objects here.
 *
 * What home says is compared with what is there whenever either changes, and every five minutes.
 * Only a Delivery that says "remove" deletes anything: one that is gone, or a home that is silent,
 * changes nothing.
 * Ownership: keeps everything in the config. Thread: that of the loop. Errors: a refusal is told
 * home; all else is logged and tried again. */
#ifndef AGENT_SITE_DELIVER_H
#define AGENT_SITE_DELIVER_H

#include "api/client/api_client.h"
#include "base/clock.h"
#include "model/schema/registry.h"

struct deliver;
struct deliver_config {
    struct tt_loop *loop;         /* keeps, as the others */
    struct tt_api_client *home;   /* who wants it */
    struct tt_api_client *here;   /* where it is to be */
    struct tt_registry *registry; /* the kinds, for merging */
    const struct tt_clock *clock; /* for pauses between tries */
    const char *name;             /* of the site */
    const char *owner;            /* the site's identity at home: marks what is home's */
};
/* ret_deliver is set in any case, and has to be closed. */
int deliver_new(const struct deliver_config *config, struct deliver **ret_deliver,
                struct tt_err *err) TT_MUST_USE;
/* Frees itself; the clients close at the same time and end what is under way. */
void deliver_close(struct deliver *deliver, void (*closed)(void *ctx), void *ctx);

#endif
