/* One look at one Delivery: read the object here, decide, write it, tell home. What was written
 * last need not be read before home's next change of it: the write says so if it is another one by
 * now.
 *
 * Ownership: a run owns copies of all it is given, and frees itself after `done`. Thread: that of
 * the clients' loop. Errors: `done` says how it went. */
#ifndef AGENT_SITE_DELIVER_RUN_H
#define AGENT_SITE_DELIVER_RUN_H

#include "agent/site/deliver.h"
#include "model/schema/registry.h"

extern const struct tt_api_resource deliver_resource; /* Deliveries */

enum deliver_result {
    DELIVER_DONE,    /* home knows how it is */
    DELIVER_REFUSED, /* it cannot be as it is wanted; home knows */
    DELIVER_AGAIN,   /* something did not answer, or changed meanwhile */
};
struct deliver_order {
    const struct deliver_config *config; /* keeps */
    const struct tt_kinds *kinds;        /* keeps */
    struct tt_str json;                  /* the Delivery; copied */
    struct tt_buf *live; /* keeps: the object as it was written last; empty: it has to be read */
    uint64_t *told;      /* keeps: a hash of what home was told last; 0: the Delivery says it */
    void (*done)(void *ctx, enum deliver_result result); /* called once, when all is said */
    void *ctx;                                           /* of done */
};
/* done may run before this returns. */
void deliver_run(const struct deliver_order *order);

#endif
