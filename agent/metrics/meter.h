/* A meter holds the recent counter readings of one pod or of the node, and turns them into samples.
 *
 * Ownership: a meter owns its strings and parts.
 * Thread: the agent's loop.
 * Errors: a failed reading discards the earlier ones, so that no rate spans a gap or a reset. */
#ifndef AGENT_METRICS_METER_H
#define AGENT_METRICS_METER_H

#include "agent/metrics/counters.h"
#include "model/metrics/report.h"

/* The readings that a meter keeps: the one that was last reported, and the latest two. */
enum meter_reading { METER_REPORTED, METER_PREVIOUS, METER_CURRENT, METER_READINGS };

/* A running container, or the whole node. */
struct meter_part {
    char *name, *id; /* "" for the node */
    char *cgroup;    /* NULL: not found */
    int64_t started_ms;
    struct counters counters[METER_READINGS];
};

struct meter {
    char *ns, *name, *uid; /* ns and uid are "" for the node */
    char *sandbox_id;      /* "" if the traffic is not the pod's own */
    char *sandbox_cgroup;  /* NULL: not found */
    struct meter_part *parts;
    size_t part_count;
    uint64_t time_ns[METER_READINGS]; /* monotonic; 0: no reading */
    struct traffic traffic[METER_READINGS];
    uint64_t wall_ms;            /* of the current reading */
    uint64_t cpu_ns;             /* the total, which survives container restarts */
    uint64_t reported_nanocores; /* the total in the last report */
    uint64_t search_ns;          /* monotonic; when missing cgroups may be searched again */
    bool is_listed;              /* for the sampler's sweep */
};

/* Creates a meter without parts. */
struct meter *meter_new(const char *ns, const char *name, const char *uid);
void meter_free(struct meter *meter);
/* Removes all parts and readings, and sets the sandbox. */
void meter_reset(struct meter *meter, const char *sandbox_id);
void meter_add_part(struct meter *meter, const char *name, const char *id, int64_t started_ms);
/* Reads the counters into METER_CURRENT, and keeps the preceding reading as METER_PREVIOUS. If a
 * part cannot be read, or a pod has no parts or more than TT_METRICS_CONTAINERS_MAX, discards all
 * readings instead. Unreadable traffic is only marked as unknown. */
void meter_read(struct meter *meter, const struct counters_host *host,
                const struct tt_clock *clock);
/* Returns the number of a pod's processes and threads: those in `pod_cgroup`, or the sum of the
 * parts if the runtime has placed them elsewhere. `meter` may be NULL. */
uint64_t meter_read_pids(const struct meter *meter, const struct counters_host *host,
                         const char *pod_cgroup);
/* Computes the CPU and network rates between two readings, with the memory usage at `to`. Returns
 * false if a reading is missing, a CPU counter decreased, or the interval is below 100 ms or above
 * TT_METRICS_SAMPLE_WINDOW_MAX_MS. */
bool meter_sample(const struct meter *meter, enum meter_reading from, enum meter_reading to,
                  struct tt_metrics *ret_sample);
/* Reports whether the latest CPU rate differs from the last reported one by more than both 25% and
 * 50 millicores. Returns false if the latest rate is unknown. */
bool meter_has_changed(const struct meter *meter);
/* Appends the samples since the last report, and marks the current reading as reported. If
 * meter_has_changed, the latest interval is a separate sample, so that the new rate is not averaged
 * with the old one. */
void meter_report(struct meter *meter, struct tt_json_writer *w);

#endif
