/* Reconciles one Delivery: reads the local object, computes the action, writes the object and
 * reports the status to the hub. If the object was cached from the last write, the read is skipped;
 * a conflict on the write reveals a stale cache.
 *
 * Ownership: a run copies the Delivery and frees itself before calling `done`.
 * Thread: the clients' loop.
 * Errors: reported as the result passed to `done`. */
#ifndef AGENT_SITE_DELIVER_RUN_H
#define AGENT_SITE_DELIVER_RUN_H

#include "agent/site/deliver.h"
#include "agent/site/tenants.h"
#include "base/contention.h"
#include "base/cpu_share.h"
#include "model/schema/registry.h"

extern const struct tt_api_resource deliver_resource;

enum deliver_result {
    DELIVER_DONE,        /* succeeded, and the hub has the status */
    DELIVER_PROGRESSING, /* as DELIVER_DONE, but the object is not ready */
    DELIVER_REJECTED,    /* rejected, and the hub has the reason */
    DELIVER_RETRY,       /* transient error or conflict */
    DELIVER_PAUSED,      /* the site is paused after a restore */
};
struct deliver_order {
    const struct deliver_config *config; /* borrowed */
    const struct tt_kinds *kinds;        /* borrowed */
    struct tt_str json;                  /* the Delivery; copied */
    struct tt_buf *live;                 /* borrowed; last written object; empty = read it */
    uint64_t *report_done;               /* borrowed; hash of the last report; 0 = use status */
    struct tt_contention *contention;    /* borrowed; counts the writes of this generation */
    struct tt_cpu_share *cpu;            /* borrowed; is charged for each step of the run */
    struct tenants *tenants;             /* borrowed */
    char **annotation_rejection;         /* borrowed; the run replaces the owned reason, or NULL */
    uint64_t account;                    /* of the object's namespace, in `cpu` */
    bool is_recent;                      /* the object's dependencies may still be arriving */
    /* Called when an object whose status changes over time exists. Borrows its arguments. */
    void (*watch)(void *ctx, const struct tt_api_resource *resource, struct tt_str ns);
    void (*done)(void *ctx, enum deliver_result result); /* called exactly once */
    void *ctx;
};
/* Starts reconciling one Delivery: applies its object to the local cluster, or deletes it for
 * spec.remove, and reports any change of status to the hub. Calls order->done with the result,
 * possibly before returning. */
void deliver_run(const struct deliver_order *order);

#endif
