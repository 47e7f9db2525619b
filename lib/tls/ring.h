/* A stream's write queue: a ring buffer that doubles up to a maximum size. A large ring frees its
 * memory when it becomes empty.
 *
 * Ownership: owns its bytes.
 * Thread: the stream's.
 * Errors: tt_ring_put returns false if the bytes do not fit. */
#ifndef LIB_TLS_RING_H
#define LIB_TLS_RING_H

#include "base/str.h"

struct tt_ring {
    char *bytes;     /* NULL until the first put */
    size_t cap;      /* bytes allocated: a power of two, or 0 */
    size_t head;     /* index of the oldest byte, < cap */
    size_t size;     /* bytes queued */
    size_t size_max; /* upper bound of `size` */
};
void tt_ring_init(struct tt_ring *ring, size_t size_max);
void tt_ring_fini(struct tt_ring *ring);
/* Appends all of `bytes`. Appends nothing and returns false if they do not fit. */
bool tt_ring_put(struct tt_ring *ring, struct tt_str bytes);
/* Returns the oldest contiguous run of queued bytes, borrowed until the next put or drop. It is
 * only part of the queue if the ring has wrapped, and empty if the ring is. */
struct tt_str tt_ring_front(const struct tt_ring *ring);
/* Removes the oldest `size` bytes. `size` must not exceed the queued bytes. */
void tt_ring_drop(struct tt_ring *ring, size_t size);

#endif
