/* Bounds the true time while the wall clock may be wrong, for decisions that cannot be undone.
 * As with NTP's stepout interval, a step of the wall clock is accepted only after it has lasted.
 * Until then, the time is between the wall clock and the time that the monotonic clock projects.
 *
 * Ownership: values only. A zeroed filter is ready for use.
 * Thread: one for each filter.
 * Errors: none. */
#ifndef BASE_CLOCK_FILTER_H
#define BASE_CLOCK_FILTER_H

#include "base/intmath.h"

enum {
    TT_CLOCK_TOLERANCE_MS = 60000, /* smaller steps and skews are accepted immediately */
    TT_CLOCK_STEPOUT_MS = 3600000,
};

struct tt_clock_filter {
    uint64_t offset_ms;      /* the accepted wall clock minus the monotonic one, modulo 2^64 */
    uint64_t start_ms;       /* monotonic time of the first reading */
    uint64_t step_ms;        /* monotonic time of the pending step */
    uint64_t step_offset_ms; /* the offset that the pending step began with */
    bool is_started, has_step;
};

/* Unix times. latest_ms is UINT64_MAX during a filter's first TT_CLOCK_STEPOUT_MS, because hosts
 * often boot with a clock that is behind. */
struct tt_time_bounds {
    uint64_t earliest_ms, latest_ms;
};

/* Reports whether time_ms is further ahead of now_ms than ordinary clock skew explains. */
static inline bool tt_time_is_future(uint64_t time_ms, uint64_t now_ms)
{
    return time_ms > now_ms && time_ms - now_ms > TT_CLOCK_TOLERANCE_MS;
}

static inline bool tt_time_differs(uint64_t a_ms, uint64_t b_ms)
{
    return tt_time_is_future(a_ms, b_ms) || tt_time_is_future(b_ms, a_ms);
}

/* Records a reading of both clocks, and returns the bounds of the true time. */
static inline struct tt_time_bounds tt_clock_filter_update(struct tt_clock_filter *filter,
                                                           uint64_t wall_ms, uint64_t monotonic_ms)
{
    if (!filter->is_started) {
        *filter = (struct tt_clock_filter){
            .offset_ms = wall_ms - monotonic_ms, .start_ms = monotonic_ms, .is_started = true};
    }
    uint64_t projected_ms = monotonic_ms + filter->offset_ms;
    /* A further step must last for the whole interval too. */
    if (!filter->has_step || tt_time_differs(wall_ms, monotonic_ms + filter->step_offset_ms)) {
        filter->step_ms = monotonic_ms;
        filter->step_offset_ms = wall_ms - monotonic_ms;
    }
    filter->has_step = tt_time_differs(wall_ms, projected_ms) &&
                       monotonic_ms - filter->step_ms < TT_CLOCK_STEPOUT_MS;
    if (!filter->has_step) {
        filter->offset_ms = wall_ms - monotonic_ms;
        projected_ms = wall_ms;
    }
    bool is_new = monotonic_ms - filter->start_ms < TT_CLOCK_STEPOUT_MS;
    return (struct tt_time_bounds){tt_u64_min(wall_ms, projected_ms),
                                   is_new ? UINT64_MAX : tt_u64_max(wall_ms, projected_ms)};
}

#endif
