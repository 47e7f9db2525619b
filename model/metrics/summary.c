/* Accumulates the samples of each workload's containers during an hour, and turns them into the
 * summaries that a controller then stores. A workload beyond a limit has no summary. */
#include <math.h>
#include <stdio.h>

#include "base/intmath.h"
#include "base/share.h"
#include "model/metrics/store_internal.h"
#include "model/metrics/usage.h"

enum {
    WORKLOADS_MAX = 10000,    /* per namespace */
    ACCUMULATORS_MAX = 50000, /* divided among namespaces */
    PARTS_MAX = TT_METRICS_CONTAINERS_MAX + 1,
    PENDING_MAX = 2 * PARTS_MAX,
    SAMPLE_AGE_MS_MAX = 120000,
    BUCKETS = 128, /* bucket i holds CPU up to 1.1^i millicores */
};
#define BUCKET_RATIO 1.1

/* Sums are weighted by milliseconds. */
struct accumulator {
    char container[TT_METRICS_NAME_SIZE];
    uint64_t covered_ms, covered_until_ms, replica_ms;
    double cpu, memory, rx, tx;
    uint64_t cpu_peak, memory_peak;
    bool has_network;
    float buckets[BUCKETS];
};

struct metrics_workload {
    struct metrics_namespace *space; /* owner */
    size_t refs;                     /* one for each pod or node whose samples have not expired */
    struct accumulator *parts;
    size_t part_count;
    struct tt_usage_hour *pending;
    size_t pending_count;
};

static void workload_free(void *value)
{
    struct metrics_workload *workload = value;
    tt_free(workload->parts);
    tt_free(workload->pending);
    tt_free(workload);
}

struct metrics_workload *metrics_workload_ref(struct metrics_namespace *space,
                                              const struct tt_workload_ref *ref)
{
    char key[TT_USAGE_ID_SIZE - 100];
    int size = snprintf(key, sizeof key, "%.*s/%.*s", TT_STR_ARG(ref->kind), TT_STR_ARG(ref->name));
    /* Owner references are not validated. A row ID cannot contain a slash, and a colon in the kind
     * would give two workloads the same row. */
    if (size < 0 || (size_t)size >= sizeof key || key + strcspn(key, ":/") != strrchr(key, '/')) {
        return NULL;
    }
    if (space->workloads == NULL) {
        space->workloads = tt_map_new(WORKLOADS_MAX, workload_free);
    }
    struct metrics_workload *workload = tt_map_get(space->workloads, tt_str_c(key));
    if (workload == NULL) {
        struct tt_err err;
        tt_err_init(&err);
        workload = TT_NEW(struct metrics_workload);
        workload->space = space;
        if (tt_map_set(space->workloads, tt_str_c(key), workload, &err) != TT_OK) {
            tt_free(workload);
            return NULL;
        }
    }
    workload->refs++;
    return workload;
}

void metrics_workload_unref(struct metrics_workload *workload)
{
    if (workload != NULL) {
        workload->refs--;
    }
}

static struct accumulator *open_part(struct tt_metric_store *store,
                                     struct metrics_workload *workload, const char *container)
{
    for (size_t i = 0; i < workload->part_count; i++) {
        if (strcmp(workload->parts[i].container, container) == 0) {
            return &workload->parts[i];
        }
    }
    if (workload->part_count == PARTS_MAX ||
        !tt_share_fits(workload->space->accumulator_count + 1, store->accumulator_count + 1,
                       ACCUMULATORS_MAX)) {
        return NULL;
    }
    store->accumulator_count++;
    workload->space->accumulator_count++;
    workload->parts =
        tt_xrealloc(workload->parts, (workload->part_count + 1) * sizeof *workload->parts);
    struct accumulator *part = &workload->parts[workload->part_count++];
    *part = (struct accumulator){0};
    memcpy(part->container, container, strnlen(container, sizeof part->container - 1));
    return part;
}

static void accumulate(struct accumulator *part, const struct tt_resource_usage *usage,
                       uint32_t window_ms, uint64_t now_ms)
{
    part->covered_ms +=
        part->replica_ms == 0 ? window_ms : tt_u64_min(window_ms, now_ms - part->covered_until_ms);
    part->covered_until_ms = now_ms;
    part->replica_ms += window_ms;
    part->cpu += (double)usage->cpu_nanocores * window_ms;
    part->memory += (double)usage->memory_bytes * window_ms;
    part->cpu_peak = tt_u64_max(part->cpu_peak, usage->cpu_nanocores);
    part->memory_peak = tt_u64_max(part->memory_peak, usage->memory_bytes);
    double millicores = (double)usage->cpu_nanocores / 1e6;
    uint64_t bucket = millicores > 1 ? (uint64_t)ceil(log(millicores) / log(BUCKET_RATIO)) : 0;
    part->buckets[tt_u64_min(bucket, BUCKETS - 1)] += (float)window_ms;
}

void metrics_workload_add(struct tt_metric_store *store, struct metrics_workload *workload,
                          const struct tt_metrics *sample, const struct tt_resource_usage *total,
                          uint64_t now_ms)
{
    struct accumulator *whole = workload != NULL ? open_part(store, workload, "") : NULL;
    if (whole == NULL) {
        return;
    }
    /* Traffic is known only if every sample has it. */
    whole->has_network = sample->has_network && (whole->has_network || whole->replica_ms == 0);
    whole->rx += (double)sample->rx_bytes_per_s * sample->window_ms;
    whole->tx += (double)sample->tx_bytes_per_s * sample->window_ms;
    accumulate(whole, total, sample->window_ms, now_ms);
    for (size_t i = 0; i < sample->container_count; i++) {
        struct accumulator *part = open_part(store, workload, sample->containers[i].name);
        if (part != NULL) {
            accumulate(part, &sample->containers[i].usage, sample->window_ms, now_ms);
        }
    }
}

/* Returns the upper bound of the bucket that holds the 95th percentile, or the peak if lower. */
static uint64_t cpu_p95(const struct accumulator *part)
{
    double above = 0;
    size_t bucket = BUCKETS - 1;
    for (; bucket > 0; bucket--) {
        above += (double)part->buckets[bucket];
        if (above > 0.05 * (double)part->replica_ms) {
            break;
        }
    }
    uint64_t bound = (uint64_t)(pow(BUCKET_RATIO, (double)bucket) * 1e6);
    return bucket == BUCKETS - 1 ? part->cpu_peak : tt_u64_min(bound, part->cpu_peak);
}

static uint64_t saturate(double value)
{
    return (uint64_t)fmin(value, 0x1p62);
}

static struct tt_usage_hour summarize(const struct accumulator *part, uint64_t hour)
{
    struct tt_usage_hour summary = {
        .hour = hour,
        .covered_s = tt_u64_min((part->covered_ms + 500) / 1000, 3600),
        .replica_s = (part->replica_ms + 500) / 1000,
        .cpu_average_nanocores = saturate(part->cpu / (double)part->replica_ms),
        .cpu_p95_nanocores = cpu_p95(part),
        .cpu_peak_nanocores = part->cpu_peak,
        .memory_average_bytes = saturate(part->memory / (double)part->replica_ms),
        .memory_peak_bytes = part->memory_peak,
        .has_network = part->has_network,
        .rx_bytes = part->has_network ? saturate(part->rx / 1000) : 0,
        .tx_bytes = part->has_network ? saturate(part->tx / 1000) : 0};
    memcpy(summary.container, part->container, sizeof summary.container);
    return summary;
}

static void discard_pending(struct metrics_workload *workload)
{
    tt_free(TT_TAKE(workload->pending));
    workload->pending_count = 0;
}

static void close_hour(struct tt_metric_store *store, struct metrics_workload *workload)
{
    if (workload->pending_count + workload->part_count > PENDING_MAX) {
        discard_pending(workload);
    }
    workload->pending =
        tt_xrealloc(workload->pending,
                    (workload->pending_count + workload->part_count) * sizeof *workload->pending);
    for (size_t i = 0; i < workload->part_count; i++) {
        workload->pending[workload->pending_count++] = summarize(&workload->parts[i], store->hour);
    }
    store->accumulator_count -= workload->part_count;
    workload->space->accumulator_count -= workload->part_count;
    tt_free(TT_TAKE(workload->parts));
    workload->part_count = 0;
}

void metrics_workloads_sweep(struct tt_metric_store *store, struct metrics_namespace *space,
                             bool has_hour_ended)
{
    struct tt_str key;
    void *value;
    for (size_t at = 0;
         space->workloads != NULL && tt_map_next(space->workloads, &at, &key, &value);) {
        struct metrics_workload *workload = value;
        if (has_hour_ended && workload->part_count > 0) {
            close_hour(store, workload);
        } else if (has_hour_ended && workload->refs == 0) {
            discard_pending(workload); /* nothing stored it for an hour: this is a former leader */
        }
        if (workload->refs == 0 && workload->part_count == 0 && workload->pending_count == 0) {
            tt_map_remove(space->workloads, key);
        }
    }
}

bool tt_metric_store_current_hour(struct tt_metric_store *store, const struct tt_workload_ref *ref,
                                  uint64_t replicas_min, struct tt_usage_hour *ret_hour)
{
    TT_AUTO_FREE char *key =
        tt_xasprintf("%.*s/%.*s", TT_STR_ARG(ref->kind), TT_STR_ARG(ref->name));
    pthread_mutex_lock(&store->mutex);
    const struct metrics_namespace *space = tt_map_get(store->namespaces, ref->ns);
    const struct metrics_workload *workload = space != NULL && space->workloads != NULL
                                                  ? tt_map_get(space->workloads, tt_str_c(key))
                                                  : NULL;
    /* The first part is that of the whole pods. */
    bool is_known =
        workload != NULL && workload->part_count > 0 && workload->refs >= replicas_min &&
        tt_clock_ms(store->clock) - workload->parts[0].covered_until_ms <= SAMPLE_AGE_MS_MAX;
    if (is_known) {
        *ret_hour = summarize(&workload->parts[0], store->hour);
    }
    pthread_mutex_unlock(&store->mutex);
    return is_known;
}

void tt_metric_store_each_summary(struct tt_metric_store *store,
                                  int (*each)(void *ctx, const struct tt_workload_ref *workload,
                                              const struct tt_usage_hour *hours, size_t count),
                                  void *ctx)
{
    pthread_mutex_lock(&store->mutex);
    struct tt_workload_ref ref;
    void *value;
    int verdict = 0;
    for (size_t n = 0; verdict >= 0 && tt_map_next(store->namespaces, &n, &ref.ns, &value);) {
        const struct tt_map *workloads = ((struct metrics_namespace *)value)->workloads;
        for (size_t w = 0;
             verdict >= 0 && workloads != NULL && tt_map_next(workloads, &w, &ref.name, &value);) {
            struct metrics_workload *workload = value;
            if (workload->pending_count == 0) {
                continue;
            }
            tt_str_cut(&ref.name, '/', &ref.kind);
            verdict = each(ctx, &ref, workload->pending, workload->pending_count);
            if (verdict > 0) {
                discard_pending(workload);
            }
        }
    }
    pthread_mutex_unlock(&store->mutex);
}
