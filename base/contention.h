/* The backoff of a writer whose writes to one object are reverted again and again.
 *
 * The first TT_CONTENTION_MIN repetitions are not delayed. Further ones are delayed by 1 s,
 * doubling up to 30 s. The contention ends when no repetition follows within 10 s of being allowed.
 *
 * Ownership: a plain struct; a zeroed one has no contention.
 * Thread: one. The caller passes monotonic time.
 * Errors: none. */
#ifndef BASE_CONTENTION_H
#define BASE_CONTENTION_H

#include <stdbool.h>
#include <stdint.h>

enum { TT_CONTENTION_MIN = 8 };

struct tt_contention {
    uint64_t allowed_ms; /* earliest time of the next repetition */
    uint32_t count;      /* consecutive repetitions */
};
/* Records that a reverted write was repeated at now_ms. */
void tt_contention_repeat(struct tt_contention *contention, uint64_t now_ms);
/* Returns how long the next repetition must wait, or 0. */
uint64_t tt_contention_wait_ms(const struct tt_contention *contention, uint64_t now_ms);
/* Returns the time at which the contention ends unless the write is repeated. */
uint64_t tt_contention_end_ms(const struct tt_contention *contention);

#endif
