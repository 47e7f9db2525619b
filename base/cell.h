/* A cell holds the latest copy of a plain struct for any thread to read, for example for status
 * pages and metrics.
 *
 * Ownership: the cell owns its bytes; reads and writes both copy.
 * Thread: any; a reader never waits longer than one copy takes.
 * Errors: none. */
#ifndef BASE_CELL_H
#define BASE_CELL_H

#include <stddef.h>

#include "base/mem.h"

struct tt_cell;
/* Creates a cell: a zeroed buffer of `size` bytes that threads share by copying a value in and
 * out. */
struct tt_cell *tt_cell_new(size_t size);
void tt_cell_free(struct tt_cell *cell);
/* Copies `value`, which must have the cell's size, into the cell. */
void tt_cell_write(struct tt_cell *cell, const void *value);
/* Copies the cell's contents to `ret_value`, which must have the cell's size. */
void tt_cell_read(struct tt_cell *cell, void *ret_value);

#endif
