/* Attributes deleted files to the pods that keep them open or mapped. See ADR 0487, and proc(5) for
 * /proc/PID/fd and /proc/PID/map_files.
 *
 * Ownership: arguments are borrowed.
 * Thread: deleted_files_measure blocks, and may run on any thread.
 * Errors: processes and files that cannot be read are not counted. */
#ifndef AGENT_EVICTION_DELETED_FILES_H
#define AGENT_EVICTION_DELETED_FILES_H

#include "agent/eviction/usage.h"
#include "agent/metrics/counters.h"

enum { DELETED_FILES_ENTRIES_MAX = 1000000 };

struct deleted_files_query {
    const struct counters_host *host;
    const char *root;     /* the data directory */
    const char *image_fs; /* a path on the file system of the writable layers */
    size_t entries_max;   /* threads, descriptors and mappings to examine per namespace */
    const atomic_bool *cancel;
};
/* Selects a running container of the pod for deleted_files_measure. */
void deleted_files_add_container(struct pod_usage *usage, const char *id);
/* Adds the deleted files that the containers in each `running` list keep open or mapped to the
 * pod's `files` or `layers`, and to `deleted_bytes`. If a Kubernetes namespace exceeds
 * `entries_max`, its search stops, and its pod with the most entries counts as USAGE_UNMEASURED. */
void deleted_files_measure(struct pod_usage *usages, size_t count,
                           const struct deleted_files_query *query);

#endif
