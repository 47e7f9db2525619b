/* Grows a block of an arena, for parsers and writers that enlarge one buffer repeatedly.
 *
 * Ownership: the arena owns the block.
 * Thread: the arena's.
 * Errors: NULL if the arena's limit would be exceeded; the old block then stays valid. */
#ifndef BASE_ARENA_REALLOC_H
#define BASE_ARENA_REALLOC_H

#include "base/mem.h"

/* Returns a block of `size` bytes that starts with the `old_size` bytes of `p`, and invalidates
 * `p`, which may be NULL. Releases the memory of a large `p` that is the latest allocation. Both
 * sizes count toward the arena's limit, so the input that an arena accepts does not depend on its
 * chunks. */
void *tt_arena_realloc(struct tt_arena *arena, void *p, size_t old_size, size_t size) TT_MUST_USE;

#endif
