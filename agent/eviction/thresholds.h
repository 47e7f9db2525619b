/* The settings with which a node protects itself, and the signals that it compares them with.
 * Source: Kubernetes, "Node-pressure Eviction" and "Reserve Compute Resources for System Daemons".
 *
 * Ownership: plain values; strings are borrowed.
 * Thread: any.
 * Errors: TT_EBADREQUEST for invalid text. A signal that cannot be read is unknown. */
#ifndef AGENT_EVICTION_THRESHOLDS_H
#define AGENT_EVICTION_THRESHOLDS_H

#include "base/err.h"
#include "base/str.h"

/* The amounts keep a large disk usable when it is 90% full (ADR 0436). */
#define THRESHOLDS_DEFAULT                                                                         \
    "memory.available<100Mi,nodefs.available<10%,nodefs.available<1Gi,"                            \
    "nodefs.inodesFree<5%,nodefs.inodesFree<50k,imagefs.available<15%,imagefs.available<1Gi,"      \
    "imagefs.inodesFree<5%,imagefs.inodesFree<50k,pid.available<10%,pid.available<1k"

enum eviction_signal {
    EVICTION_MEMORY,
    EVICTION_PIDS,
    EVICTION_NODEFS, /* the file system of the agent's data directory */
    EVICTION_NODEFS_INODES,
    EVICTION_IMAGEFS, /* the file system of images and writable layers */
    EVICTION_IMAGEFS_INODES,
    EVICTION_SIGNALS
};
struct threshold {
    int64_t amount; /* bytes, inodes or process IDs; negative = unset */
    int64_t ppm;    /* millionths of the capacity; negative = unset */
};
struct reserved {
    int64_t cpu_milli, memory, storage;
    bool has_memory; /* `memory` is specified, and replaces the default reservation */
};
struct eviction_options {
    struct threshold hard[EVICTION_SIGNALS];
    struct reserved reserved;
    uint64_t transition_ms;                         /* how long a condition outlasts its cause */
    uint64_t image_high_percent, image_low_percent; /* usage that starts and ends a collection */
    uint64_t image_age_ms;                          /* younger images are kept */
    uint64_t volume_percent; /* a namespace's share of the disk for volumes; 0 = no limits */
};
struct observation {
    int64_t available;
    int64_t capacity; /* 0 = unknown */
};

/* Parses a list such as "memory.available<100Mi,nodefs.available<10%". Signals that it omits are
 * unset. A signal may have both an amount and a percentage; 100% disables it. */
int thresholds_parse(const char *text, struct threshold ret_hard[EVICTION_SIGNALS],
                     struct tt_err *err) TT_MUST_USE;
/* Parses a list such as "cpu=500m,memory=1Gi". */
int thresholds_parse_reserved(const char *text, struct reserved *ret_reserved,
                              struct tt_err *err) TT_MUST_USE;
const char *thresholds_signal_name(enum eviction_signal signal);
/* Returns the threshold's amount or its share of `capacity`: the lower one if both are set, and 0
 * if neither is. */
int64_t thresholds_value(const struct threshold *threshold, int64_t capacity);
/* Reports whether observed.available is below thresholds_value, that is, whether the node is under
 * pressure. Returns false if the signal is unknown. */
bool thresholds_is_met(const struct threshold *threshold, struct observation observed);
/* Reads all signals of this machine. `image_fs` is "" while it is unknown. */
void thresholds_observe(const char *node_fs, const char *image_fs,
                        struct observation ret_observed[EVICTION_SIGNALS]);

#endif
