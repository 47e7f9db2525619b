/* The state of the eviction manager, which the files of this folder share.
 *
 * Ownership: as in eviction.h.
 * Thread: the loop thread.
 * Errors: none. */
#ifndef AGENT_EVICTION_EVICTION_INTERNAL_H
#define AGENT_EVICTION_EVICTION_INTERNAL_H

#include "agent/eviction/backoff.h"
#include "agent/eviction/consistent_scan.h"
#include "agent/eviction/eviction.h"
#include "agent/eviction/local_volumes.h"
#include "agent/metrics/meter.h"

struct usages {
    struct eviction *eviction;
    struct pod_usage *items; /* owned */
    size_t count;
};
struct pressure {
    enum eviction_signal signal; /* the first that is met; EVICTION_SIGNALS = none */
    uint64_t onset_ms;           /* wall time since which one has been met */
    uint64_t began_ms;           /* the same, monotonic */
    uint64_t until_ms;           /* monotonic; the condition is true until then */
    uint64_t resume_ms;          /* monotonic; nothing is reclaimed until then */
    char awaited[64];            /* UID of the last evicted pod, until it is gone */
    bool has_purged;             /* the last step removed finished pods */
    unsigned cancel_count;       /* of image pulls */
    bool needs_freeze;           /* the next scan must be a consistent one */
    bool is_counted;             /* in the disk_periods of a backoff */
    uint64_t hold_ms; /* how long the condition outlasts it; UINT64_MAX = by its own duration */
};
/* Disk pressure that repeatedly ends without an eviction. */
struct recurrence {
    unsigned count;              /* of such recent periods */
    bool needs_scan;             /* a differential scan is due */
    uint64_t met_ms;             /* monotonic; when a threshold was last met */
    enum eviction_signal signal; /* at that time */
    struct observation observed; /* at that time */
};
struct eviction {
    struct eviction_config config;
    struct counters_host host;
    struct tt_timer tick;
    atomic_bool is_stopped;
    struct observation observed[EVICTION_SIGNALS];
    struct pressure pressures[TT_PRESSURES];
    struct backoffs backoffs;
    struct recurrence recurrence;
    int64_t before_pulls[EVICTION_SIGNALS]; /* the most available since no pull ran */
    int64_t pull_growth[EVICTION_SIGNALS];  /* since then, when the scan began */
    bool is_busy;                           /* `call` or `work` is running */
    struct rt_call call;
    struct rt_storage storage;
    /* Image garbage collection: */
    bool is_collecting;     /* usage has passed the high threshold, and not yet the low one */
    uint64_t images_due_ms; /* monotonic */
    /* The scan: */
    uv_work_t work;
    struct usages scanned;                 /* the pool thread's while `work` runs */
    struct local_volumes volumes;          /* the pool thread's while `work` runs */
    bool scans_all;                        /* it began under disk pressure */
    bool freezes;                          /* it is a consistent scan */
    struct differential_scan differential; /* wait_ms is 0 for other scans */
    enum scan_result result;               /* the pool thread's while `work` runs */
    uint64_t frozen_ms;                    /* see consistent_scan_measure; like result */
    uint64_t purge_warning_due_ms;         /* monotonic; like result */
    uint64_t freeze_due_ms;                /* monotonic; no pod is frozen until then */
    uint64_t layers_ms;     /* wall time of the oldest measurement of a running container's layer */
    bool has_unknown_layer; /* of a running container */
    uint64_t warning_due_ms;             /* monotonic; limits the warnings about unknown usage */
    uint64_t scan_began_ms, scan_due_ms; /* monotonic */
    /* The usage of the volumes when the disk last had ample space: */
    uv_work_t baseline_work;
    struct tt_map *baseline;         /* owned; NULL = not measured yet */
    struct tt_map *next_baseline;    /* owned; the pool thread's while `baseline_work` runs */
    bool measures_baseline;          /* otherwise `baseline_work` measures only the images */
    int64_t reserved, next_reserved; /* bytes in images; the latter like next_baseline */
    int64_t reference;               /* see struct volume_space */
    uint64_t reserved_due_ms;        /* monotonic */
    uint64_t baseline_began_ms, baseline_due_ms; /* monotonic; never due while it is measured */
};

static inline int64_t without(int64_t amount, int64_t part)
{
    return amount > part ? amount - part : 0;
}

static inline uint64_t now_ms(const struct eviction *eviction)
{
    return tt_clock_ms(eviction->config.clock);
}

static inline int64_t threshold_of(const struct eviction *eviction, enum eviction_signal signal)
{
    return thresholds_value(&eviction->config.options->hard[signal],
                            eviction->observed[signal].capacity);
}

/* Reads the signals, and updates the node's conditions. */
void eviction_observe(struct eviction *eviction);
/* Reports whether nodefs and imagefs are the same file system. */
bool eviction_is_one_fs(const struct eviction *eviction);
/* Reports whether imagefs may be too full for the runtime's metadata. */
bool eviction_is_imagefs_full(const struct eviction *eviction);
/* Kills the scanned pods that are stuck, and deletes their ephemeral storage. Runs in the pool. */
void eviction_purge_stuck(struct eviction *eviction);
/* Starts measuring the baseline if it is due. It runs beside the scans, so it delays none. Without
 * ample space, measures only the images, which may be the reason. */
void eviction_refresh_baseline(struct eviction *eviction);
/* Adds the pod's containers to the next RT_STORAGE call. */
void eviction_request_layers(struct eviction *eviction, const struct rt_pod *observed);
/* Adds the result of that call to `usage`, which is the last scanned pod. */
void eviction_add_layers(struct eviction *eviction, struct pod_usage *usage,
                         const struct rt_pod *observed);
/* Logs that disk usage is unknown, at most once a minute. */
void eviction_warn_unknown(struct eviction *eviction, const struct tt_err *err);
/* Reports whether the pod is neither finished nor a system pod. */
bool eviction_is_workload(const struct pod *pod);
/* Reports whether `ns` shares the node with another namespace, apart from system pods. */
bool eviction_is_shared(const struct eviction *eviction, const char *ns);
/* Charges each namespace on a shared node for the images beyond its allowance. Its volumes use the
 * allowance first, because they could otherwise leave less free space than that. */
void eviction_charge_images(struct eviction *eviction);
/* Sets `is_entitled` of the scanned pods, and returns the pod to evict or NULL. */
const struct pod_usage *eviction_choose_for_disk(struct eviction *eviction,
                                                 struct usage_query query);
/* Evicts the pods that share the largest image layer of `evicted`, if images are most of its usage.
 * Spares pods with a higher priority. */
void eviction_evict_image_users(struct eviction *eviction, const struct pod_usage *evicted,
                                struct usage_query query);
/* Records that the disk threshold of `signal` is met, and requests a differential scan if pressure
 * recurs on a shared node. Call it before the state of the pressure is updated. */
void eviction_track_recurrence(struct eviction *eviction, enum eviction_signal signal);
/* Sets `differential` for the next scan. Returns true if that scan is a differential one. */
bool eviction_prepare_differential(struct eviction *eviction);

#endif
