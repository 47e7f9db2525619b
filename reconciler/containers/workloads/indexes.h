/* A set of Job completion indexes, with the text form "0,2-5".
 *
 * Ownership: memory is in the arena given to indexes_init.
 * Thread: one.
 * Errors: indexes_init returns false if the arena is full. */
#ifndef RECONCILER_CONTAINERS_WORKLOADS_INDEXES_H
#define RECONCILER_CONTAINERS_WORKLOADS_INDEXES_H

#include "base/buf.h"
#include "base/mem.h"

struct indexes {
    uint64_t *words; /* bitmap, in the arena */
    size_t size;     /* indexes are below this */
    size_t count;    /* members */
};
/* Initializes an empty set for the indexes 0 to size - 1. Returns false if the arena is full. */
bool indexes_init(struct indexes *set, struct tt_arena *arena, size_t size);
bool indexes_has(const struct indexes *set, size_t index);
/* Adds a Job completion index to the set. Ignores an index that is out of range. */
void indexes_add(struct indexes *set, size_t index);
/* Parses a list of Job completion indexes such as "0,2-5" and adds them to the set. Ignores indexes
 * that are out of range and reversed ranges, and stops at the first entry that cannot be parsed. */
void indexes_read(struct indexes *set, struct tt_str text);
void indexes_write(const struct indexes *set, struct tt_buf *buf);

#endif
