/* The decisions of an IdlePolicy: whether a resource is idle, and the next step of a finding.
 *
 *   Reported ──stopAfter──▶ Stopped ──deleteAfter──▶ AwaitingApproval ──▶ Deleting
 *       └──deleteAfter (a resource that cannot stop)──────▲    └──rejected──▶ Kept
 *
 * Ownership: arguments are borrowed.
 * Thread: any.
 * Errors: none. */
#ifndef RECONCILER_COST_IDLE_DECIDE_H
#define RECONCILER_COST_IDLE_DECIDE_H

#include "model/metrics/usage.h"

enum idle_activity {
    IDLE_UNKNOWN, /* measurements are missing */
    IDLE_ACTIVE,
    IDLE_UNUSED,
};

struct idle_limits {
    uint64_t hours;         /* the number of consecutive hours that must be below both limits */
    uint64_t cpu_nanocores; /* of the 95th percentile of a replica */
    uint64_t bytes_per_s;   /* received plus sent, averaged over an hour */
};
/* Classifies a workload by its summaries (sorted by hour) of the limits->hours hours up to the
 * newest: IDLE_ACTIVE if one reaches the CPU limit or exceeds the network limit, else IDLE_UNUSED
 * if every hour has network data and 30 minutes of samples, else IDLE_UNKNOWN. Always returns
 * IDLE_UNKNOWN unless the newest is of one of the two hours before the current one, `now_hour`. */
enum idle_activity idle_classify(const struct tt_usage_hour *hours, size_t count, uint64_t now_hour,
                                 const struct idle_limits *limits);
/* Reports whether `current`, the summary of an unfinished hour, has network data and five minutes
 * of samples, and is below both limits. */
bool idle_is_confirmed(const struct tt_usage_hour *current, const struct idle_limits *limits);

enum idle_step {
    IDLE_NONE, /* there is no finding */
    IDLE_REPORTED,
    IDLE_STOPPED,
    IDLE_AWAITING_APPROVAL,
    IDLE_DELETING,
    IDLE_KEPT,
};
enum idle_decision { IDLE_UNDECIDED, IDLE_APPROVED, IDLE_REJECTED };

struct idle_state {
    enum idle_step step;
    uint64_t age_ms; /* of the step */
    enum idle_activity activity;
    uint64_t stop_after_ms, delete_after_ms; /* 0: never */
    bool is_compute;                         /* it must be stopped before it is deleted */
    bool may_stop, may_delete;
    enum idle_decision decision;
};
/* Returns the step that a finding (the record of an idle resource) must be in now, at most one step
 * further. Unknown activity keeps the step. Returns IDLE_NONE if the resource is active, or is a
 * compute resource past IDLE_REPORTED whose stop_after_ms is now 0. A pending deletion moves back
 * if it is no longer configured, allowed or approved. */
enum idle_step idle_decide(const struct idle_state *state);

#endif
