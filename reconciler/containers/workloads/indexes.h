/* Sets of small numbers: which indexes of a Job are done. Written as "0,2-5".
 *
 * Ownership: memory of the arena given at init. Thread: one. Errors: false when there is no room.
 */
#ifndef RECONCILER_CONTAINERS_WORKLOADS_INDEXES_H
#define RECONCILER_CONTAINERS_WORKLOADS_INDEXES_H

#include "base/buf.h"
#include "base/mem.h"

struct indexes {
    uint64_t *words; /* a bit each; in the arena */
    size_t size;     /* numbers from 0 to below it can be in */
    size_t count;    /* that are in */
};
bool indexes_init(struct indexes *set, struct tt_arena *arena, size_t size);
bool indexes_has(const struct indexes *set, size_t index);
void indexes_add(struct indexes *set, size_t index);        /* what is too large is left out */
void indexes_read(struct indexes *set, struct tt_str text); /* adds; what cannot be read ends it */
void indexes_write(const struct indexes *set, struct tt_buf *buf);

#endif
