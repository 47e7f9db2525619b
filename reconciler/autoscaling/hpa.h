/* The state that the files of the HorizontalPodAutoscaler controller share.
 *
 * Ownership: the controller owns one struct hpa_memory per autoscaler; a struct hpa_pass borrows.
 * Thread: the engine's loop.
 * Errors: those of a pass (pass.h). An unknown metric is a result, not an error. */
#ifndef RECONCILER_AUTOSCALING_HPA_H
#define RECONCILER_AUTOSCALING_HPA_H

#include "base/share.h"
#include "model/metrics/store.h"
#include "reconciler/autoscaling/hpa_decide.h"
#include "reconciler/engine/condition.h"

/* A pod of the target, or a member of a ServerPool. Strings are in the memory's arena. */
struct hpa_replica {
    struct hpa_replica *next;
    struct tt_metrics_target id;
    bool is_pending, is_ready;
    uint64_t start_ms, ready_change_ms; /* Unix times; 0: unknown */
    int64_t requests[];                 /* per metric, in thousandths; negative: none */
};

/* How far an autoscaler can act, from least to most. */
enum hpa_standing {
    HPA_PAUSED,   /* its author may not scale the target */
    HPA_INACTIVE, /* it shares its target and knows none of its metrics */
    HPA_ACTIVE,
};

/* What the leader has observed of one autoscaler. */
struct hpa_memory {
    uint64_t create_revision, target_revision; /* identify the autoscaler and its target */
    struct tt_share *share;                    /* one of the autoscalers of its namespace */
    struct hpa_history history;
    int64_t seen, requested; /* the target's count in the last pass, and the one written; or -1 */
    uint64_t status_ms;      /* monotonic time of the last status write */
    /* The replicas are cached because a pass runs for every sample. */
    struct tt_arena *arena;       /* owned */
    struct tt_share_claim cached; /* the bytes of `arena` between passes */
    struct hpa_replica *replicas;
    size_t replica_count, ready_count, metric_count;
    bool has_selector;
    const char *rival; /* names another unpaused autoscaler with the same target, or NULL */
    enum hpa_standing rival_standing; /* the highest among the rivals */
    uint64_t epoch;                   /* of the namespace, when the replicas were listed */
    uint64_t listed_ms;               /* monotonic; 0: never */
    int64_t generation;               /* of the autoscaler, at that time */
};

struct hpa_pass {
    struct tt_pass *pass;
    struct tt_metric_store *store; /* NULL: no metrics are known */
    struct hpa_memory *memory;
    struct tt_view view, target;
    const struct tt_kind *kind; /* of the target */
    yyjson_val *spec, *metrics;
    struct hpa_counts counts;
    bool can_wake;           /* a connection to a Service wakes the target */
    bool has_connections;    /* such a Service is not idle */
    bool is_outdated;        /* pods have changed since the replicas were listed */
    struct tt_object object; /* holds the new status */
};

/* Adds replicas to run->memory without clearing it: the pods that match the target's selector and
 * are not terminating, Failed or Succeeded, or a ServerPool's members that are not Leaving or
 * Failed. If a workload has no usable pod selector, adds nothing and clears has_selector. */
int hpa_list_replicas(struct hpa_pass *run, struct tt_err *err) TT_MUST_USE;

/* Drops the cached replicas and the rival. */
void hpa_forget_replicas(struct hpa_memory *memory);
/* Drops the replicas unless the namespace's share of the cache has room for them. The next pass
 * then lists them again. */
void hpa_limit_cache(struct tt_share_pool *cache, const struct hpa_pass *run);

/* Sets run->can_wake if an Activator in the namespace lists the target in spec.targets, and
 * run->has_connections if the spec.phase of such an Activator is not Idle. Does nothing unless
 * minReplicas is 0 and the target is of a built-in kind. */
int hpa_read_activators(struct hpa_pass *run, struct tt_err *err) TT_MUST_USE;

/* Annotates `target` as scaled by the autoscaler `name`. Returns false if its document is full. */
bool hpa_mark(const struct tt_object *target, struct tt_str name) TT_MUST_USE;
/* Reports whether a Stack would reset `count`, the target's replica count, because no autoscaler
 * has annotated the target. */
bool hpa_should_claim(const struct hpa_pass *run, int64_t count);
struct tt_index;
/* Releases one object in `marked` that the autoscaler no longer targets: passes its annotation to
 * another autoscaler of that object, or removes it. That change enqueues the autoscaler again. */
int hpa_release_former_target(struct tt_index *marked, struct hpa_pass *run,
                              struct tt_err *err) TT_MUST_USE;

/* The combined proposal of all metrics. Strings are in the pass's arena or static. */
struct hpa_measurement {
    int64_t replicas;          /* the largest proposal; -1: no metric is known */
    const char *metric;        /* describes the metric with that proposal */
    bool is_partial;           /* a ready replica has no sample */
    bool has_total;            /* an Object or External metric is known */
    struct hpa_reason failure; /* of the first unknown metric; reason NULL: none */
    yyjson_mut_val *statuses;  /* status.currentMetrics */
};
int hpa_measure(struct hpa_pass *run, struct hpa_measurement *ret_measurement,
                struct tt_err *err) TT_MUST_USE;

#endif
