/* The layout of the metric store, shared by the files of this folder.
 *
 * Ownership: the store owns its namespaces, and each namespace owns the values of its maps.
 * Thread: any, with the store's mutex held.
 * Errors: none. */
#ifndef MODEL_METRICS_STORE_INTERNAL_H
#define MODEL_METRICS_STORE_INTERNAL_H

#include <pthread.h>

#include "base/map.h"
#include "model/metrics/store.h"

struct metrics_workload;

/* Nodes are in the namespace "". */
struct metrics_namespace {
    struct tt_map *targets;   /* pod or node name -> struct target (store.c) */
    struct tt_map *workloads; /* "kind/name" -> struct metrics_workload (summary.c) */
    struct tt_map *sources;   /* MetricSource name -> struct source (series.c) */
    size_t series_count;
    size_t accumulator_count;
    uint64_t revision;
};

struct tt_metric_store {
    pthread_mutex_t mutex;
    const struct tt_clock *clock;
    struct tt_map *namespaces;
    size_t target_count;
    size_t accumulator_count;
    uint64_t revision;
    uint64_t hour;     /* that the accumulators belong to */
    uint64_t swept_ms; /* monotonic */
};

/* Returns the namespace, which it creates if necessary, or NULL if there are too many. */
static inline struct metrics_namespace *metrics_namespace_open(struct tt_metric_store *store,
                                                               struct tt_str ns)
{
    struct metrics_namespace *space = tt_map_get(store->namespaces, ns);
    if (space != NULL) {
        return space;
    }
    struct tt_err err;
    tt_err_init(&err);
    space = TT_NEW(struct metrics_namespace);
    if (tt_map_set(store->namespaces, ns, space, &err) != TT_OK) {
        tt_free(space);
        return NULL;
    }
    return space;
}

/* Frees the series of each MetricSource in `space` whose last batch has outlived its ttl_ms, and
 * changes the namespace's revision if there are any. */
void metrics_series_expire(struct tt_metric_store *store, struct metrics_namespace *space);

/* Returns a reference to the workload's accumulators, creating them if necessary. Returns NULL if
 * there are too many workloads, the kind or name is too long or contains '/', or the kind
 * contains ':'. */
struct metrics_workload *metrics_workload_ref(struct metrics_namespace *space,
                                              const struct tt_workload_ref *ref);
void metrics_workload_unref(struct metrics_workload *workload);
/* Adds a sample to the workload's current hour, with `total` as the usage of the whole pod or node.
 * Silently drops what exceeds the accumulator limits. Accepts a NULL workload. */
void metrics_workload_add(struct tt_metric_store *store, struct metrics_workload *workload,
                          const struct tt_metrics *sample, const struct tt_resource_usage *total,
                          uint64_t now_ms);
/* Frees the workloads that have no references, accumulators or pending summaries. If
 * `has_hour_ended`, first turns the accumulators into summaries of store->hour, and discards the
 * pending summaries of unreferenced workloads that had no sample in that hour. */
void metrics_workloads_sweep(struct tt_metric_store *store, struct metrics_namespace *space,
                             bool has_hour_ended);

#endif
