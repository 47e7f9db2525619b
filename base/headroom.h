/* Measures the memory that the process can still use, and throttles allocation when none is left
 * (ADR 0682). The headroom is the memory limit minus the anonymous resident memory and a reserve.
 *
 * The reserve fits one large request or reconcile pass, but not one for every thread. While there
 * is no headroom, the attached threads therefore take turns in growing their arenas. An allocation
 * waits instead of failing, so that the result of a pass does not depend on other tenants.
 *
 * Ownership: the creator frees it after all threads have detached.
 * Thread: any.
 * Errors: none; if /proc is not readable, the resident memory counts as 0. */
#ifndef BASE_HEADROOM_H
#define BASE_HEADROOM_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum {
    TT_HEADROOM_STEP = 4 << 20, /* bytes that a thread allocates between two checks */
    TT_HEADROOM_WAIT_MS = 3000, /* after this, a thread continues without its turn */
};

struct tt_headroom;
/* Creates a monitor for a process that may use `limit` bytes. */
struct tt_headroom *tt_headroom_new(uint64_t limit);
void tt_headroom_free(struct tt_headroom *headroom);
void tt_headroom_set_limit(struct tt_headroom *headroom, uint64_t limit);
/* Returns the current headroom in bytes. Makes one system call. */
uint64_t tt_headroom_measure(const struct tt_headroom *headroom);
/* Reports whether the resident memory can be read. */
bool tt_headroom_is_measured(const struct tt_headroom *headroom);
/* Returns how often a thread has had to wait for its turn. */
uint64_t tt_headroom_wait_count(const struct tt_headroom *headroom);

/* Subjects the calling thread to the throttling, or exempts it if `headroom` is NULL. Also ends the
 * thread's turn, so call it again after each unit of work and before the thread blocks. */
void tt_headroom_attach(struct tt_headroom *headroom);
/* Records that the calling thread is about to allocate `size` bytes, and waits for its turn if
 * necessary. Does nothing on a thread that is not attached. */
void tt_headroom_throttle(size_t size);

#endif
