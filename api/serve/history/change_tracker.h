/* Tracks the revision of each collection's latest change, so that lists and watches of an unchanged
 * collection survive a compaction that other collections have caused (ADR 0622).
 *
 * A collection is the objects of a resource in one namespace, or in all. The tracker reads the
 * history and is not replicated. It covers the last 5 minutes, but no revision that was compacted
 * before the tracker could read it, as after a restart, a snapshot installation or a restore.
 *
 * Ownership: the caller owns the tracker, which retains no version.
 * Thread: any.
 * Errors: none. */
#ifndef API_SERVE_HISTORY_CHANGE_TRACKER_H
#define API_SERVE_HISTORY_CHANGE_TRACKER_H

#include "store/version.h"

struct tt_change_tracker;

struct tt_change_tracker *tt_change_tracker_new(void);
void tt_change_tracker_free(struct tt_change_tracker *tracker);
/* Reads the changes up to `version` and discards old ones. Call it at least once per second with
 * the monotonic time. */
void tt_change_tracker_tick(struct tt_change_tracker *tracker, const struct tt_version *version,
                            uint64_t now_ms);
/* Reports whether a collection is known to have no change between `revision` and `version`. `scope`
 * is the collection's key prefix or one of its keys. */
bool tt_change_tracker_is_unchanged(struct tt_change_tracker *tracker,
                                    const struct tt_version *version, struct tt_str scope,
                                    uint64_t revision);

#endif
