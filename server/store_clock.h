/* Provides the clock with which the leader stamps commands. The store's time never decreases, so a
 * single wrong stamp has lasting effects. This clock therefore follows a large forward step of the
 * wall clock only after the step has lasted (base/clock_filter.h). While the store's time is ahead
 * of the wall clock, this clock slews: it advances from the store's time at a reduced rate.
 *
 * Ownership: the caller owns the struct, which must outlive the users of `clock`.
 * Thread: any for `clock`; one for the functions.
 * Errors: none. */
#ifndef SERVER_STORE_CLOCK_H
#define SERVER_STORE_CLOCK_H

#include "base/clock.h"
#include "base/clock_filter.h"

struct server_store_clock {
    struct tt_clock clock;
    const struct tt_clock *source; /* borrowed */
    struct tt_clock_filter filter;
    _Atomic uint64_t offset_ms;      /* a copy of filter.offset_ms for other threads */
    _Atomic uint64_t slew_offset_ms; /* the earliest stamp minus the slowed monotonic time */
};

/* Initializes `self` and returns its clock. */
const struct tt_clock *server_store_clock_init(struct server_store_clock *self,
                                               const struct tt_clock *source);
/* Reads the source clock and records `store_ms`, the store's current Unix time. Call it
 * periodically, also on followers. */
void server_store_clock_tick(struct server_store_clock *self, uint64_t store_ms);

#endif
