/* Decides when a site fails over and when it fails back.
 *
 * A site is lost once it has been unreachable for spec.failover.afterSeconds, or immediately if it
 * rejects its share. Its Delivery then gets spec.moved, and the other sites take over. Only this
 * leader's term counts, because the hub itself may have been down.
 *
 * The site recovers when it is reachable and reports ready pods for that same Delivery, so replicas
 * move back only to running pods. The state is stored in the Delivery, where a new leader finds it.
 *
 * Ownership: borrows its arguments.
 * Thread: any.
 * Errors: none. */
#ifndef RECONCILER_SITES_UNREACHABLE_H
#define RECONCILER_SITES_UNREACHABLE_H

#include "reconciler/sites/placement_decide.h"

struct unreachable_clock {
    uint64_t now_ms;   /* Unix time */
    uint64_t since_ms; /* Unix time before which missed heartbeats are ignored */
};
/* Reports whether the site has been unreachable for longer than the failover delay, counted from
 * its last heartbeat or clock->since_ms, whichever is later. Returns false if the site is Ready or
 * spec.failover.afterSeconds is absent or 0. *ret_again_ms is the milliseconds until the result may
 * change, or 0 if only an event can change it. */
bool unreachable_is_overdue(yyjson_val *placement, yyjson_val *site,
                            const struct unreachable_clock *clock, uint64_t *ret_again_ms);
/* Computes a workload's state at a site into *ret_state. `delivery` is its Delivery and may be
 * NULL. A site without the workload is lost as soon as it is not Ready. With spec.failover, a site
 * is also lost once it is overdue or, without spec.waves, rejects the workload; after spec.moved it
 * stays lost until it is Ready and up to date. Returns the milliseconds until the state may change,
 * or 0 if only an event can change it. */
uint64_t unreachable_evaluate(yyjson_val *placement, yyjson_val *site, yyjson_val *delivery,
                              const struct unreachable_clock *clock,
                              struct placement_site_state *ret_state);

#endif
