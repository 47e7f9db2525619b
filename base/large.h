/* A process-wide allocator for large blocks that returns free memory to the kernel promptly.
 *
 * malloc retains freed memory per thread, so a document that passes through ten threads stays
 * resident ten times. Blocks of at least TT_LARGE_SIZE_MIN come from this allocator instead: any
 * thread reuses what another has freed, and surplus memory is released immediately. Smaller blocks
 * would waste too much of their last page. Only base/mem.h allocates from here, and only in
 * processes that call tt_large_start; other processes use the heap.
 *
 * Ownership: the caller owns the blocks that it allocates.
 * Thread: any; call tt_large_start before starting other threads.
 * Errors: NULL means "use the heap": not started, exhausted, or the block is too small. */
#ifndef BASE_LARGE_H
#define BASE_LARGE_H

#include <stdbool.h>
#include <stddef.h>

enum { TT_LARGE_SIZE_MIN = 12 << 10, TT_LARGE_ALIGN = 4 << 10 };

void tt_large_start(void);
/* Allocates an uninitialized block aligned to TT_LARGE_ALIGN. Returns NULL if `size` is below
 * TT_LARGE_SIZE_MIN, or if the allocator is not started or is exhausted. */
void *tt_large_alloc(size_t size);
/* Allocates a zeroed block without touching fresh pages. Returns NULL if `size` is below
 * TT_LARGE_SIZE_MIN, or if the allocator is not started or is exhausted. */
void *tt_large_alloc_zeroed(size_t size);
/* Reports whether `p` points into the large-block allocator's address range, and so did not come
 * from the heap. Returns false for NULL. */
bool tt_large_owns(const void *p);
/* Returns the capacity of a block in bytes. */
size_t tt_large_size(const void *block);
/* Grows a block in place to at least `size` bytes, which must be positive. Returns true if the
 * block is now large enough, and false, with the block unchanged, otherwise. Never shrinks it. */
bool tt_large_resize(void *block, size_t size);
void tt_large_free(void *block);
/* Releases all but 128 KiB of the allocator's free memory to the kernel if less than 1 MiB was
 * freed since the previous call, which indicates an idle process. Call it about once a second. */
void tt_large_tick(void);
/* Returns the memory of all free blocks to the kernel. Call it after freeing much memory that will
 * not be reused. Does nothing if the allocator is not started. */
void tt_large_trim(void);

#endif
