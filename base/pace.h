/* Throttles long-running background work. The worker sleeps between chunks, so that it uses only a
 * share of the time and leaves the rest for serving requests. (Nice values apply only within one
 * session or service; this throttle applies everywhere.)
 *
 * The worker reports the cost of each chunk: CPU time if the contended resource is the CPU, and
 * elapsed time if it is the disk.
 *
 * Ownership: the creator frees the throttle after all workers are done with it.
 * Thread: any; workers that share a throttle sleep independently.
 * Errors: none. */
#ifndef BASE_PACE_H
#define BASE_PACE_H

#include "base/clock.h"
#include "base/mem.h"

enum { TT_PACE_PAUSE_MS_MAX = 100 }; /* limit of a single sleep */

struct tt_pace;
/* Creates a throttle that allows work for `share_percent` (1 to 100) of the time. */
struct tt_pace *tt_pace_new(unsigned share_percent);
void tt_pace_free(struct tt_pace *pace);
/* Sets the percentage of time (1 to 100) that each worker may spend working. A sleep in progress is
 * not affected. */
void tt_pace_set_share(struct tt_pace *pace, unsigned share_percent);
/* Cancels the throttle so that its workers abort: interrupts any sleep in progress, and makes
 * tt_pace_sleep return false from then on. */
void tt_pace_cancel(struct tt_pace *pace);
/* Throttles a background worker: after `worked_ns` of work, sleeps long enough to keep the worker
 * within its configured share of the time, but at most TT_PACE_PAUSE_MS_MAX. Returns false if the
 * throttle was cancelled; the worker should then abort. */
bool tt_pace_sleep(struct tt_pace *pace, uint64_t worked_ns) TT_MUST_USE;

/* Returns how many nanoseconds a worker must sleep after `worked_ns` of work in order to work only
 * `share_percent` of the time, capped at TT_PACE_PAUSE_MS_MAX milliseconds. Pure. */
uint64_t tt_pace_pause_ns(uint64_t worked_ns, unsigned share_percent);

#endif
