/* Smaller steps are followed immediately, because a stamp that is behind has a cost too: it
 * misdates audit records and events, and Topics then delete those events early. Correct steps of
 * several days occur when a suspended machine resumes, or when NTP sets the clock after a boot.
 * A clock that is wrong from the start is not detected. */
#include "server/store_clock.h"

enum {
    STEP_MS_MAX = 7 * 86400000,
    SLEW_DIVISOR = 2, /* a store that is ahead advances at half speed */
};

static uint64_t monotonic_ns(void *ctx)
{
    const struct server_store_clock *self = ctx;
    return tt_clock_ns(self->source);
}

static uint64_t wall_ms(void *ctx)
{
    const struct server_store_clock *self = ctx;
    uint64_t now_ms = tt_clock_wall_ms(self->source);
    uint64_t monotonic_ms = tt_clock_ms(self->source);
    uint64_t projected_ms = monotonic_ms + self->offset_ms;
    return tt_u64_max(now_ms > projected_ms + STEP_MS_MAX ? projected_ms : now_ms,
                      monotonic_ms / SLEW_DIVISOR + self->slew_offset_ms);
}

const struct tt_clock *server_store_clock_init(struct server_store_clock *self,
                                               const struct tt_clock *source)
{
    *self = (struct server_store_clock){.clock = {monotonic_ns, wall_ms, self}, .source = source};
    server_store_clock_tick(self, 0);
    return &self->clock;
}

void server_store_clock_tick(struct server_store_clock *self, uint64_t store_ms)
{
    uint64_t now_ms = tt_clock_wall_ms(self->source), monotonic_ms = tt_clock_ms(self->source);
    uint64_t projected_ms = monotonic_ms + self->offset_ms;
    if (now_ms > projected_ms && now_ms - projected_ms <= STEP_MS_MAX) {
        self->filter = (struct tt_clock_filter){0}; /* accept the step */
    }
    (void)tt_clock_filter_update(&self->filter, now_ms, monotonic_ms);
    self->offset_ms = self->filter.offset_ms;
    if (store_ms > monotonic_ms / SLEW_DIVISOR + self->slew_offset_ms) {
        self->slew_offset_ms = store_ms - monotonic_ms / SLEW_DIVISOR;
    }
}
