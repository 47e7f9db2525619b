/* Large blocks of memory: one place for all threads, which the kernel has back soon.
 *
 * The heap keeps for each thread what it once took, so that a document that goes through ten
 * threads stays in memory ten times. Blocks of TT_LARGE_SIZE_MIN and more come from here instead:
 * what one thread frees the next one takes, and what nobody takes goes back at once. Smaller ones
 * would lose too much to their last page. Used through base/mem.h only, by programs that start it;
 * in others the heap serves.
 *
 * Ownership: a block belongs to whoever took it. Thread: any; start comes before other threads.
 * Errors: NULL where the heap has to serve: not started, no room, or too small. */
#ifndef BASE_LARGE_H
#define BASE_LARGE_H

#include <stdbool.h>
#include <stddef.h>

enum { TT_LARGE_SIZE_MIN = 12 << 10, TT_LARGE_ALIGN = 4 << 10 };

void tt_large_start(void);
void *tt_large_take(size_t size);        /* aligned to TT_LARGE_ALIGN; contents are undefined */
void *tt_large_take_zeroed(size_t size); /* the same, zeroed; fresh pages remain untouched */
bool tt_large_has(const void *p);        /* it came from here; false for NULL */
/* Bytes there is room for in a block. */
size_t tt_large_size(const void *block);
/* True: the block has room for so many bytes, where it is. It never becomes smaller. */
bool tt_large_resize(void *block, size_t size);
void tt_large_give(void *block); /* it is free */
/* About once a second: a program that rests again gives back what it kept while it was busy. */
void tt_large_tick(void);
/* The kernel has all free blocks back: for whoever frees much that nobody takes again. */
void tt_large_give_back(void);

#endif
