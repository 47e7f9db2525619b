/* Keeps downtime from counting toward a deadline whose expiry deletes or rolls back something.
 * Downtime is time without a leader, a suspension of the leader, a step of its wall clock, or the
 * pause after a restore.
 *
 * Ownership: values only. A zeroed detector is ready for use.
 * Thread: the reconciling thread.
 * Errors: none. */
#ifndef RECONCILER_ENGINE_TIME_DOWNTIME_H
#define RECONCILER_ENGINE_TIME_DOWNTIME_H

#include "base/intmath.h"
#include "reconciler/engine/pass.h"
#include "store/pause.h"

enum {
    TT_DOWNTIME_GAP_MS = 10000,   /* the engine reads the clock every second while a key waits */
    TT_DOWNTIME_GRACE_MS = 60000, /* for agents to reconnect and report after downtime */
};

struct tt_downtime {
    uint64_t term, wall_ms; /* of the last reading; wall_ms is 0 while no key waits */
    uint64_t end_ms;        /* wall time at which the last downtime ended */
};

/* Records a reading of the Raft term and the wall clock. */
static inline void tt_downtime_update(struct tt_downtime *downtime, uint64_t term, uint64_t wall_ms)
{
    bool has_gap = wall_ms > downtime->wall_ms + TT_DOWNTIME_GAP_MS ||
                   wall_ms + TT_DOWNTIME_GAP_MS < downtime->wall_ms;
    if (term != downtime->term || (has_gap && downtime->wall_ms != 0) ||
        wall_ms + TT_DOWNTIME_GAP_MS < downtime->end_ms) {
        downtime->end_ms = wall_ms;
    }
    downtime->term = term;
    downtime->wall_ms = wall_ms;
}

/* Returns the wall time at which the pause after the last restore ended, or 0 if there was none.
 * Returns the time of the pass during a pause. */
static inline uint64_t tt_pass_resume_time(const struct tt_pass *pass)
{
    if (tt_version_is_paused(pass->version)) {
        return pass->now_ms;
    }
    const struct tt_item *resumed = tt_version_get(pass->version, TT_STR(TT_RESUMED_KEY));
    uint64_t resumed_ms = 0;
    if (resumed != NULL && tt_str_to_u64(resumed->value.bytes, &resumed_ms) &&
        resumed_ms <= pass->now_ms + TT_DOWNTIME_GRACE_MS) { /* another server's clock wrote it */
        return resumed_ms;
    }
    return 0;
}

/* Returns the wall time from which a deadline counts: start_ms, or the end of the last downtime if
 * that is later. The result is at most the time of the pass, and equals it during a pause. */
static inline uint64_t tt_pass_deadline_start(const struct tt_pass *pass, uint64_t start_ms)
{
    start_ms = tt_u64_max(start_ms, tt_pass_resume_time(pass));
    return tt_u64_min(tt_u64_max(start_ms, pass->active_since_ms), pass->now_ms);
}

#endif
