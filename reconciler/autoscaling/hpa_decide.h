/* The decisions of a HorizontalPodAutoscaler, as pure functions. Each metric yields a proposal; the
 * largest proposal is then stabilized and rate-limited. The arithmetic, reasons and messages are
 * those of Kubernetes 1.34, and ADR 0377 lists the differences. Metric values are in thousandths,
 * and times are monotonic.
 *
 * Ownership: arguments are borrowed; returned strings are static.
 * Thread: any.
 * Errors: a proposal states why its metric is unknown. */
#ifndef RECONCILER_AUTOSCALING_HPA_DECIDE_H
#define RECONCILER_AUTOSCALING_HPA_DECIDE_H

#include "lib/json/json.h"

/* Larger values are absurd. Sums of values, multiplied by 100, fit in a tt_i128. */
#define HPA_VALUE_MAX INT64_C(1000000000000000000)

enum hpa_target_type { HPA_UTILIZATION, HPA_AVERAGE_VALUE, HPA_VALUE };
struct hpa_target {
    enum hpa_target_type type;
    int64_t value;                       /* positive; a percentage for HPA_UTILIZATION */
    double tolerance_down, tolerance_up; /* as fractions of the target */
};
/* Reads the MetricTarget `target` and the tolerances in the autoscaler's `spec`. Returns false if
 * the target has no positive value. */
bool hpa_target_read(yyjson_val *spec, yyjson_val *target, struct hpa_target *ret_target);

/* The replica counts of the scaled object. */
struct hpa_counts {
    int64_t current;  /* desired */
    int64_t existing; /* status.replicas */
    int64_t ready;
};

enum hpa_sample_state {
    HPA_SAMPLE_KNOWN,
    HPA_SAMPLE_UNREADY, /* the replica is starting, so its usage is not representative */
    HPA_SAMPLE_MISSING, /* the replica is not ready and has no sample */
    HPA_SAMPLE_SILENT,  /* the replica is ready but has no valid sample */
};
struct hpa_sample {
    enum hpa_sample_state state;
    int64_t value;   /* for HPA_SAMPLE_KNOWN */
    int64_t request; /* for HPA_UTILIZATION */
};

struct hpa_proposal {
    const char *problem; /* why the metric is unknown; NULL: the other members are valid */
    int64_t replicas;
    int64_t value;       /* the total for HPA_VALUE, otherwise the average per replica */
    int64_t utilization; /* percent, for HPA_UTILIZATION */
    bool is_partial;     /* a sample is HPA_SAMPLE_SILENT */
};
/* Returns the replica count that brings the average of `samples`, one per replica, to the target,
 * or `current` if it is within the tolerance. Unknown samples count as idle in a scale-up; in a
 * scale-down, missing and silent ones count as fully used. Sets `problem` if no sample is known or,
 * for HPA_UTILIZATION, the known ones request nothing. */
struct hpa_proposal hpa_propose_per_replica(const struct hpa_target *target, int64_t current,
                                            const struct hpa_sample *samples, size_t count);
/* Returns the replica count for an Object or External metric whose total is `value`: the ratio of
 * `value` to the target, rounded up, and for HPA_VALUE first multiplied by counts->ready unless
 * counts->current is 0. Keeps the count within the tolerance, and for a positive HPA_VALUE if none
 * of the replicas is ready. Sets `problem` if `value` is negative or above HPA_VALUE_MAX. */
struct hpa_proposal hpa_propose_total(const struct hpa_target *target,
                                      const struct hpa_counts *counts, int64_t value);

enum { HPA_SERIES_MAX = 64 };
struct hpa_series {
    struct {
        uint64_t at_ms;
        int64_t value;
    } * points; /* owned; oldest first */
    size_t count;
};
/* What an autoscaler remembers. Zero is the state of a new leader. */
struct hpa_history {
    struct hpa_series highs, lows; /* recommendations that no later one has reached; lows negated */
    struct hpa_series changes;     /* replicas added, or negative if removed */
};
/* Frees the points of `history`, leaving it empty and reusable. */
void hpa_history_fini(struct hpa_history *history);
/* Records a recommendation. Recording the current count restarts both stabilization windows. */
void hpa_history_recommend(struct hpa_history *history, int64_t replicas, uint64_t now_ms);
/* Records that the autoscaler has added or, if `change` is negative, removed replicas. */
void hpa_history_change(struct hpa_history *history, int64_t change, uint64_t now_ms);

struct hpa_reason {
    const char *reason, *message;
};
struct hpa_decision {
    int64_t replicas;
    struct hpa_reason able, limited; /* of the conditions AbleToScale and ScalingLimited */
    bool is_limited;
};
/* Records the recommendation `proposed`, preceded by `current` if `history` has none, and returns
 * the count that the stabilization windows, scaling policies, minReplicas and maxReplicas in `spec`
 * allow. `current` must be within that range. The caller records the resulting change with
 * hpa_history_change. */
struct hpa_decision hpa_decide(yyjson_val *spec, struct hpa_history *history, int64_t current,
                               int64_t proposed, uint64_t now_ms);

#endif
