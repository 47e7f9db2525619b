/* A namespace is frozen only during its own measurement, which no other can prolong. */
#include "agent/eviction/consistent_scan.h"

#include <stdlib.h>
#include <unistd.h>

#include "agent/runtime/pod_cgroup.h"
#include "base/intmath.h"

enum { POLL_US = 5000 };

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

/* ---- recurring pressure ---- */

enum sample_state { AWAITS_PRESSURE, AWAITS_RELIEF, SAMPLED };

/* The pods of one namespace. */
struct sample {
    struct pod_usage *usages;
    struct pod_usage *relieved; /* shallow copies, for the measurement without pressure */
    size_t count;
    enum sample_state state;
    uint64_t frozen_ms;
};

static tt_i128 total_usage(const struct pod_usage *usages, size_t count, struct usage_query query)
{
    tt_i128 sum = 0;
    for (size_t i = 0; i < count; i++) {
        sum += usage_of(&usages[i], query);
    }
    return sum;
}

static struct sample *find_sample(struct sample *samples, enum sample_state state)
{
    while (samples->count > 0 && samples->state != state) {
        samples++;
    }
    return samples->count > 0 ? samples : NULL;
}

/* Freezes and measures the namespace, and advances its state. Returns false if the disk is no
 * longer in the awaited state once the pods are frozen. */
static bool take_sample(struct sample *sample, const struct differential_scan *scan)
{
    bool needs_pressure = sample->state == AWAITS_PRESSURE;
    struct pod_usage *usages = needs_pressure ? sample->usages : sample->relieved;
    uint64_t began_ms = tt_clock_ms(scan->config->clock);
    set_frozen(usages, sample->count, true);
    bool is_valid = lacks_disk(scan->files, scan->config->options) == needs_pressure;
    if (is_valid) {
        usage_measure(usages, sample->count, scan->files);
        deleted_files_measure(usages, sample->count, scan->deleted);
        bool is_large = total_usage(usages, sample->count, scan->query) >= scan->released_min;
        sample->state = needs_pressure && is_large ? AWAITS_RELIEF : SAMPLED;
    }
    set_frozen(usages, sample->count, false);
    sample->frozen_ms += tt_clock_ms(scan->config->clock) - began_ms;
    return is_valid;
}

/* Takes whichever sample the state of the disk permits, until the result is known. */
static enum scan_result take_samples(struct sample *samples, const struct differential_scan *scan)
{
    for (uint64_t waited_ms = 0; !atomic_load(scan->files->cancel);) {
        uint64_t began_ms = tt_clock_ms(scan->config->clock);
        bool has_pressure = lacks_disk(scan->files, scan->config->options);
        struct sample *unmeasured = find_sample(samples, AWAITS_PRESSURE);
        struct sample *large = find_sample(samples, AWAITS_RELIEF);
        struct sample *next = has_pressure ? unmeasured : large;
        if (waited_ms >= scan->wait_ms || (unmeasured == NULL && large == NULL)) {
            return unmeasured == NULL && large != NULL && has_pressure ? SCAN_COMPLETE
                                                                       : SCAN_INCOMPLETE;
        }
        if (next == NULL || !take_sample(next, scan)) {
            (void)usleep(POLL_US);
            waited_ms += tt_clock_ms(scan->config->clock) - began_ms;
        } else if (!has_pressure &&
                   total_usage(next->usages, next->count, scan->query) >=
                       total_usage(next->relieved, next->count, scan->query) + scan->released_min) {
            return SCAN_RELEASED;
        }
    }
    return SCAN_INCOMPLETE;
}

enum scan_result consistent_scan_compare(struct pod_usage *usages, size_t count,
                                         const struct differential_scan *scan,
                                         uint64_t *ret_frozen_ms)
{
    TT_AUTO_FREE struct sample *samples = tt_xcalloc(count + 1, sizeof *samples);
    TT_AUTO_FREE struct pod_usage *copies = tt_xcalloc(count + 1, sizeof *copies);
    size_t sample_count = 0;
    qsort(usages, count, sizeof *usages, compare_namespaces);
    for (size_t i = 0; i < count; i++) {
        copies[i] = usages[i];
        if (i == 0 || compare_namespaces(&usages[i - 1], &usages[i]) != 0) {
            samples[sample_count++] = (struct sample){.usages = &usages[i], .relieved = &copies[i]};
        }
        samples[sample_count - 1].count++;
    }
    enum scan_result result = take_samples(samples, scan);
    *ret_frozen_ms = 0;
    for (size_t i = 0; i < sample_count; i++) {
        *ret_frozen_ms = tt_u64_max(*ret_frozen_ms, samples[i].frozen_ms);
        if (result == SCAN_RELEASED && samples[i].state == AWAITS_PRESSURE) {
            usage_measure(samples[i].usages, samples[i].count, scan->files);
            deleted_files_measure(samples[i].usages, samples[i].count, scan->deleted);
        }
    }
    return result;
}
