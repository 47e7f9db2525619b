/* Divides the CPU time of one thread among accounts, such as users or namespaces (ADR 0357).
 *
 * A step is uninterrupted work for one account. Steps of at least TT_CPU_SLOW_MS are charged to the
 * account's token bucket. An account with an empty bucket must wait, but only while the thread is
 * contended: another account had a step within `quiet_factor` times the account's longest step.
 *
 * Steps of any length also count toward the account's time slice in the current turn (ADR 0555).
 *
 * Ownership: the caller owns the struct tt_cpu_share; the clock is borrowed.
 * Thread: the one whose time is divided. There are no locks.
 * Errors: none. If too many accounts have charges, further ones are not charged. */
#ifndef BASE_CPU_SHARE_H
#define BASE_CPU_SHARE_H

#include "base/clock.h"

enum {
    TT_CPU_SLOW_MS = 5,
    TT_CPU_SLICE_MS = 5,
    TT_CPU_BURST_MS = 5000, /* the size of a bucket */
    TT_CPU_DIVISOR = 4,     /* a bucket refills by 1 ms in this many ms */
    TT_CPU_EXEMPT = 0,      /* the account that contends for the thread but is never charged */
};

/* The `quiet_factor` for CPU time that is always needed by work that records no steps. */
#define TT_CPU_ALWAYS_CONTENDED UINT32_MAX

struct tt_cpu_share;
struct tt_cpu_step {
    uint64_t account;
    uint64_t began_ms; /* monotonic */
};

struct tt_cpu_share *tt_cpu_share_new(const struct tt_clock *clock, uint32_t quiet_factor);
void tt_cpu_share_free(struct tt_cpu_share *share);
/* Returns the account ID for a name: a keyed hash of it that is odd, and so never TT_CPU_EXEMPT. */
uint64_t tt_cpu_account(struct tt_str name);
/* Begins a step. Reads the thread's CPU clock, a system call, at most once per millisecond. */
struct tt_cpu_step tt_cpu_share_begin(struct tt_cpu_share *share, uint64_t account);
/* Ends a step, and records it with the CPU time that the thread has used since it began. */
void tt_cpu_share_end(struct tt_cpu_share *share, struct tt_cpu_step step);
/* Records a step that used `cpu_ms` and ended at `now_ms`. Every step counts as contention, but
 * only one of at least TT_CPU_SLOW_MS is charged, and never to TT_CPU_EXEMPT. */
void tt_cpu_share_record(struct tt_cpu_share *share, struct tt_cpu_step step, uint64_t cpu_ms,
                         uint64_t now_ms);
/* Returns how long the account must wait before its next step, or 0. The account may overdraw its
 * bucket by `overdraft_ms` of CPU time. Steps of other accounts can extend the wait. */
uint64_t tt_cpu_share_wait_ms(const struct tt_cpu_share *share, uint64_t account,
                              uint64_t overdraft_ms, uint64_t now_ms);
/* Begins a turn, in which every account has a new time slice. After a step of 100 ms or more, the
 * account first waits for a cooldown, in which others can finish work that takes several turns. */
void tt_cpu_share_turn(struct tt_cpu_share *share);
/* Returns the rest of the account's cooldown, or 0 if the next turn renews its time slice. */
uint64_t tt_cpu_share_cooldown_ms(const struct tt_cpu_share *share, uint64_t account);
/* Reports whether the account's steps in this turn have lasted less than TT_CPU_SLICE_MS. Always
 * returns true for TT_CPU_EXEMPT. */
bool tt_cpu_share_has_slice(const struct tt_cpu_share *share, uint64_t account);

#endif
