/* Keeps downtime from counting toward a deadline whose expiry deletes or rolls back something.
 * Downtime is time without a leader, a suspension of the leader, a step of its wall clock, or the
 * pause after a restore.
 *
 * Ownership: values only. A zeroed detector is ready for use.
 * Thread: the reconciling thread.
 * Errors: none. */
#ifndef RECONCILER_ENGINE_TIME_DOWNTIME_H
#define RECONCILER_ENGINE_TIME_DOWNTIME_H

#include "base/clock_filter.h"
#include "base/intmath.h"
#include "reconciler/engine/pass.h"
#include "store/pause.h"

/* The condition of an Execution in which a timeout that includes downtime has expired, and of the
 * Stacks that it has made fail. Such a failure starts no rollback (ADR 0646). */
#define TT_CONDITION_INTERRUPTED "Interrupted"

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

struct tt_resume {
    uint64_t revision; /* 0: the cluster has never resumed */
    uint64_t time_ms;  /* by the clock of any server; 0 also if that was far ahead */
};

/* Returns when the last pause after a restore ended. */
static inline struct tt_resume tt_pass_last_resume(const struct tt_pass *pass)
{
    const struct tt_item *row = tt_version_get(pass->version, TT_STR(TT_RESUMED_KEY));
    uint64_t time_ms = 0;
    if (row == NULL) {
        return (struct tt_resume){0};
    }
    bool is_valid =
        tt_str_to_u64(row->value.bytes, &time_ms) && !tt_time_is_future(time_ms, pass->now_ms);
    return (struct tt_resume){row->mod_revision, is_valid ? time_ms : 0};
}

/* Returns the wall time from which a deadline counts: start_ms, or the end of the last downtime if
 * that is later. The result is at most the time of the pass, and equals it during a pause. */
static inline uint64_t tt_pass_deadline_start(const struct tt_pass *pass, uint64_t start_ms)
{
    if (tt_version_is_paused(pass->version)) {
        return pass->now_ms;
    }
    start_ms = tt_u64_max(start_ms, tt_pass_last_resume(pass).time_ms);
    return tt_u64_min(tt_u64_max(start_ms, pass->active_since_ms), pass->now_ms);
}

#endif
