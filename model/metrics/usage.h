/* Hourly usage summaries, the only metrics that are stored durably. The leader summarizes each
 * workload and node when an hour ends. The summaries of one workload and UTC day share a row of the
 * table TT_USAGE_TABLE. An hour without a summary is unknown, never idle. Controllers read
 * summaries with tt_pass_usage (reconciler/engine/pass_usage.h).
 *
 * Ownership: results are in the caller's buffers.
 * Thread: any.
 * Errors: a malformed row or entry is skipped, and so reads as unknown. */
#ifndef MODEL_METRICS_USAGE_H
#define MODEL_METRICS_USAGE_H

#include "base/buf.h"
#include "model/metrics/store.h"

#define TT_USAGE_TABLE "usage"

enum {
    TT_USAGE_RETENTION_DAYS = 8, /* whole days before today */
    TT_USAGE_HOURS_MAX = (TT_USAGE_RETENTION_DAYS + 1) * 24,
    TT_USAGE_HOUR_MS = 3600 * 1000,
    TT_USAGE_ID_SIZE = 512,
};

/* The usage of one container of a workload during one hour. CPU and memory are per replica: the
 * workload's total is the average multiplied by replica_s / 3600. */
struct tt_usage_hour {
    char container[TT_METRICS_NAME_SIZE]; /* "": whole pods, or the node */
    uint64_t hour;                        /* Unix time divided by TT_USAGE_HOUR_MS */
    uint64_t covered_s; /* the time in which any replica was measured; at most 3600 */
    uint64_t replica_s; /* the sum of the times in which each replica was measured */
    uint64_t cpu_average_nanocores, cpu_p95_nanocores, cpu_peak_nanocores;
    uint64_t memory_average_bytes, memory_peak_bytes;
    bool has_network;            /* only if `container` is "" */
    uint64_t rx_bytes, tx_bytes; /* the total of all replicas */
};

/* Writes the id of the workload's row for a day (Unix time in days) to `out` and returns it. Ids
 * sort by day. */
struct tt_str tt_usage_row_id(const struct tt_workload_ref *workload, uint64_t day,
                              char out[TT_USAGE_ID_SIZE]);
/* Calls `each` for the summaries in a row, by ascending hour. */
void tt_usage_row_each(struct tt_str row, void (*each)(void *ctx, const struct tt_usage_hour *hour),
                       void *ctx);
/* Appends `row` (which may be empty) to `out` with `hours` merged in, and returns whether it
 * changed. Of two summaries of one container and hour, as two leaders produce, the one with the
 * larger replica_s is kept, with the higher peaks of both. Merging is therefore idempotent.
 * Silently drops new summaries beyond 24 * (TT_METRICS_CONTAINERS_MAX + 1) per row. */
bool tt_usage_row_merge(struct tt_str row, const struct tt_usage_hour *hours, size_t count,
                        struct tt_buf *out);

/* Copies the summary of the workload's whole pods, or of the node, for the unfinished hour to
 * *ret_hour. Returns false if that hour has no sample from the last two minutes, or if fewer than
 * `replicas_min` pods of the workload currently have samples. */
bool tt_metric_store_current_hour(struct tt_metric_store *store, const struct tt_workload_ref *ref,
                                  uint64_t replicas_min, struct tt_usage_hour *ret_hour);
/* Calls `each` with the summaries that await storage, one workload at a time. `each` returns 1 to
 * discard them, 0 to keep them, or a negative value to keep them and stop. It runs under the mutex
 * of `store`, so it must not call that store. */
void tt_metric_store_each_summary(struct tt_metric_store *store,
                                  int (*each)(void *ctx, const struct tt_workload_ref *workload,
                                              const struct tt_usage_hour *hours, size_t count),
                                  void *ctx);

#endif
