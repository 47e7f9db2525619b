/* Divides the scheduler's CPU time among namespaces (ADR 0390).
 *
 * Each namespace has a token bucket. The queued pods of a namespace whose bucket is empty move to
 * its backlog. A backlog is served when the bucket has refilled, or when no other pod is queued and
 * the namespace's work is short enough to interleave with other work.
 *
 * Ownership: the cache owns the struct sched_shares and the pods.
 * Thread: one.
 * Errors: none. */
#ifndef RECONCILER_CONTAINERS_SCHEDULER_SHARES_H
#define RECONCILER_CONTAINERS_SCHEDULER_SHARES_H

#include "base/queue.h"
#include "base/str.h"

enum {
    SCHED_BURST_MS = 500, /* the size of a bucket */
    SCHED_SLICE_MS = 10,  /* of one pass; longer work cannot be interleaved */
};

struct sched_backlog {
    struct tt_list uncounted; /* by in_uncounted; bound pods whose terms are not counted yet */
    struct tt_list active;    /* by link; in priority order */
    struct tt_list retry;     /* by link; first in, first out */
    bool is_retry_next;       /* `active` and `retry` take turns */
};
struct sched_shares {
    struct tt_map *by_namespace; /* owned */
    struct tt_list backlogged;   /* namespaces that may have a backlog, round-robin */
    size_t sweep_count;          /* size of the map at which unused entries are dropped */
    uint64_t now_ms;             /* monotonic; the caller keeps it current */
};

void sched_shares_init(struct sched_shares *shares);
/* Frees the shares. All backlogs must be empty. */
void sched_shares_fini(struct sched_shares *shares);
/* Drains the bucket of the namespace `ns` by `cpu_ns`, the CPU time of one uninterrupted piece of
 * work. After work longer than SCHED_SLICE_MS, an empty bucket blocks the backlog even if the
 * scheduler is idle. The time `stalled_ns`, for which the kernel ran other threads meanwhile,
 * neither drains nor refills the bucket. */
void sched_shares_charge(struct sched_shares *shares, struct tt_str ns, uint64_t cpu_ns,
                         uint64_t stalled_ns);
/* Returns the backlog to which the caller must add a pod of `ns`, or NULL if the namespace is
 * within its share and has no backlog. */
struct sched_backlog *sched_shares_divert(struct sched_shares *shares, struct tt_str ns);
/* Returns the next non-empty backlog, round-robin, whose bucket is not empty, or NULL. If `is_idle`
 * (no other pod is queued), an empty bucket also qualifies, unless work longer than SCHED_SLICE_MS
 * drained it. */
struct sched_backlog *sched_shares_next(struct sched_shares *shares, bool is_idle);
/* Returns the time, at least 1 ms, until some namespace with a backlog has a bucket that is not
 * empty. Returns 0 if all backlogs are empty. */
uint64_t sched_shares_wait_ms(const struct sched_shares *shares);

#endif
