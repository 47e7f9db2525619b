/* A hash set of names, for finding duplicate or missing names in one pass over a list of any
 * length.
 *
 * Ownership: the slots live in the arena; the names are borrowed.
 * Thread: that of the arena.
 * Errors: if allocation fails, the set reports every name as present, so duplicate checks fail
 * closed. */
#ifndef MODEL_SCHEMA_NAME_SET_H
#define MODEL_SCHEMA_NAME_SET_H

#include "base/mem.h"
#include "base/str.h"

struct name_set {
    struct tt_str *slots; /* a NULL ptr is a free slot; NULL: arena was full */
    size_t mask;          /* slot count (a power of two) minus one */
    size_t count;
    size_t count_max; /* capacity; at most half of the slots */
};
/* Initializes an empty set in the arena. The caller must not add more than count_max distinct
 * names. */
void name_set_init(struct name_set *set, struct tt_arena *arena, size_t count_max);
/* Adds a name, which the set borrows. Returns false if it was already present or the set is full or
 * could not be allocated. */
bool name_set_add(struct name_set *set, struct tt_str name);
/* Reports whether the name was added. Always returns true if the set could not be allocated. */
bool name_set_has(const struct name_set *set, struct tt_str name);

#endif
