/* Provides the clock with which the leader stamps commands. The store's time never decreases, so a
 * single stamp that is a year ahead would stop it for a year. This clock therefore follows a large
 * forward step of the wall clock only after the step has lasted (base/clock_filter.h).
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
    _Atomic uint64_t offset_ms; /* a copy of filter.offset_ms for other threads */
};

/* Initializes `self` and returns its clock. */
const struct tt_clock *server_store_clock_init(struct server_store_clock *self,
                                               const struct tt_clock *source);
/* Reads the source clock. Call it periodically, also on followers. */
void server_store_clock_tick(struct server_store_clock *self);

#endif
