/* A hash map from byte strings to pointers, limited to count_max entries. The iteration order is
 * unspecified and must never influence replicated state.
 *
 * Ownership: keys are copied. The caller owns the values; free_value, if set, runs on remove,
 * replace and free.
 * Thread: one.
 * Errors: TT_EBUSY when the map is full. */
#ifndef BASE_MAP_H
#define BASE_MAP_H

#include "base/str.h"

struct tt_map;
struct tt_map *tt_map_new(size_t count_max, void (*free_value)(void *value));
void tt_map_free(struct tt_map *map);
/* Returns the borrowed value for `key`, or NULL if the key is absent. */
void *tt_map_get(const struct tt_map *map, struct tt_str key);
/* Returns the map's own copy of `key`, valid while the entry exists, or TT_STR_NONE if the key is
 * absent. */
struct tt_str tt_map_key(const struct tt_map *map, struct tt_str key);
/* Inserts or replaces the value for `key`, which is copied. A different previous value is passed to
 * `free_value`, if set. `value` must not be NULL. Returns TT_EBUSY if the key is new and the map is
 * full; the caller then still owns `value`. */
int tt_map_set(struct tt_map *map, struct tt_str key, void *value, struct tt_err *err) TT_MUST_USE;
bool tt_map_remove(struct tt_map *map, struct tt_str key);
size_t tt_map_count(const struct tt_map *map);
/* Stores the next entry, borrowed, in *ret_key and *ret_value, or returns false at the end. Start
 * with *cursor set to 0. Entries may be removed during an iteration, but not added. */
bool tt_map_next(const struct tt_map *map, size_t *cursor, struct tt_str *ret_key,
                 void **ret_value);

#endif
