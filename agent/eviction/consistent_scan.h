/* Measures the disk usage of pods so that they cannot evade it by moving or truncating files. See
 * ADR 0552.
 *
 * Ownership: arguments are borrowed.
 * Thread: any; blocks.
 * Errors: a pod that cannot be frozen is measured while it runs. */
#ifndef AGENT_EVICTION_CONSISTENT_SCAN_H
#define AGENT_EVICTION_CONSISTENT_SCAN_H

#include "agent/eviction/deleted_files.h"
#include "agent/eviction/eviction.h"

/* Sorts `usages` by namespace, and applies usage_measure and deleted_files_measure to one namespace
 * at a time, while its pods are frozen. Critical pods keep running. Stops and returns false as soon
 * as no disk threshold is met, because a namespace may have released its space.
 * Stores the longest time for which a namespace was frozen in `ret_frozen_ms`. */
bool consistent_scan_measure(struct pod_usage *usages, size_t count, const struct usage_scan *scan,
                             const struct deleted_files_query *query,
                             const struct eviction_config *config, uint64_t *ret_frozen_ms);

enum scan_result {
    SCAN_INCOMPLETE, /* the measurements justify no action */
    SCAN_COMPLETE,
    SCAN_RELEASED, /* complete, and a namespace released its space as the pressure ended */
};
struct differential_scan {
    const struct usage_scan *files;
    const struct deleted_files_query *deleted;
    const struct eviction_config *config;
    struct usage_query query;
    int64_t released_min; /* bytes or inodes that a namespace must release for SCAN_RELEASED */
    uint64_t wait_ms;     /* in total, for the pressure to begin or end */
};
/* Measures like consistent_scan_measure, but waits for pressure before it freezes a namespace, and
 * measures a large namespace again once the pressure has ended. `usages` receives the first
 * measurement. Returns SCAN_COMPLETE if the pressure outlasts the wait. See ADR 0572. */
enum scan_result consistent_scan_compare(struct pod_usage *usages, size_t count,
                                         const struct differential_scan *scan,
                                         uint64_t *ret_frozen_ms);

#endif
