/* A namespace is frozen only during its own measurement, which no other can prolong. */
#include "agent/eviction/consistent_scan.h"

#include <stdlib.h>

#include "agent/runtime/pod_cgroup.h"
#include "base/intmath.h"

static int compare_namespaces(const void *left, const void *right)
{
    const struct pod_usage *a = left, *b = right;
    return strcmp(a->pod->namespace, b->pod->namespace);
}

static void set_frozen(const struct pod_usage *usages, size_t count, bool is_frozen)
{
    for (size_t i = 0; i < count; i++) {
        if (!usage_is_critical(usages[i].pod)) {
            pod_cgroup_freeze(POD_CGROUP_MOUNT, usages[i].pod, is_frozen);
        }
    }
}

static bool lacks_disk(const struct usage_scan *scan, const struct eviction_options *options)
{
    struct observation observed[EVICTION_SIGNALS];
    thresholds_observe(scan->root, scan->image_fs, observed);
    for (enum eviction_signal signal = EVICTION_NODEFS; signal < EVICTION_SIGNALS; signal++) {
        if (thresholds_is_met(&options->hard[signal], observed[signal])) {
            return true;
        }
    }
    return false;
}

bool consistent_scan_measure(struct pod_usage *usages, size_t count, const struct usage_scan *scan,
                             const struct deleted_files_query *query,
                             const struct eviction_config *config, uint64_t *ret_frozen_ms)
{
    bool is_consistent = true;
    *ret_frozen_ms = 0;
    qsort(usages, count, sizeof *usages, compare_namespaces);
    for (size_t first = 0, end = 0; first < count && is_consistent; first = end) {
        while (end < count && compare_namespaces(&usages[first], &usages[end]) == 0) {
            end++;
        }
        if (atomic_load(scan->cancel) || !lacks_disk(scan, config->options)) {
            return false;
        }
        uint64_t began_ms = tt_clock_ms(config->clock);
        set_frozen(usages + first, end - first, true);
        is_consistent = lacks_disk(scan, config->options);
        if (is_consistent) {
            usage_measure(usages + first, end - first, scan);
            deleted_files_measure(usages + first, end - first, query);
        }
        set_frozen(usages + first, end - first, false);
        *ret_frozen_ms = tt_u64_max(*ret_frozen_ms, tt_clock_ms(config->clock) - began_ms);
    }
    return is_consistent;
}
