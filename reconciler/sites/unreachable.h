/* When a site counts as lost, and when it is back.
 *
 *   silent for as long as the Placement waits → lost: its Delivery says "moved", others do its work
 *   heard, and it refuses its part → the same, at once
 *   this leader has not listened for so long → it may be we who were away: what has work keeps it
 *   heard again, and it has said of that very Delivery that its pods are ready → back
 * So work moves back only to pods that run; and the state lies in the Delivery, where a new leader
 * finds it.
 * Ownership: borrows. Thread: any. Errors: none. */
#ifndef RECONCILER_SITES_UNREACHABLE_H
#define RECONCILER_SITES_UNREACHABLE_H

#include "reconciler/sites/placement_decide.h"

struct lost_clock {
    uint64_t now_ms;   /* Unix time */
    uint64_t since_ms; /* likewise: silence before it does not count, since nobody listened */
};
/* By its silence alone. ret_again_ms: when that may change, 0 when only by an event. */
bool lost_is_silent(yyjson_val *placement, yyjson_val *site, const struct lost_clock *clock,
                    uint64_t *ret_again_ms);
/* delivery: of the workload; NULL: there is none. Returns as ret_again_ms does. */
uint64_t lost_judge(yyjson_val *placement, yyjson_val *site, yyjson_val *delivery,
                    const struct lost_clock *clock, struct placement_standing *ret_standing);

#endif
