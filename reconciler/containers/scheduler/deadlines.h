/* A map from names to monotonic deadlines, which drops the entries that have expired.
 *
 * Ownership: the caller frees the map with tt_map_free.
 * Thread: one.
 * Errors: none; a full map ignores new names. */
#ifndef RECONCILER_CONTAINERS_SCHEDULER_DEADLINES_H
#define RECONCILER_CONTAINERS_SCHEDULER_DEADLINES_H

#include "base/map.h"

struct tt_map *deadlines_new(void);
/* Returns the time until the deadline of `name`, or 0 if it has none or it has expired. */
uint64_t deadlines_remaining_ms(const struct tt_map *deadlines, struct tt_str name,
                                uint64_t now_ms);
/* Sets the deadline of `name` to `remaining_ms` after `now_ms`. */
void deadlines_set(struct tt_map *deadlines, struct tt_str name, uint64_t now_ms,
                   uint64_t remaining_ms);

#endif
