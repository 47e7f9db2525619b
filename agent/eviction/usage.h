/* What a pod uses, whether that exceeds its storage limits, and which pod to evict first.
 *
 * Ownership: a pod_usage holds a reference to its pod until usage_fini.
 * Thread: the loop thread, except the functions that measure, which block.
 * Errors: files that cannot be read are not counted. */
#ifndef AGENT_EVICTION_USAGE_H
#define AGENT_EVICTION_USAGE_H

#include <limits.h>
#include <stdatomic.h>

#include "agent/eviction/thresholds.h"
#include "agent/pod/pod.h"
#include "agent/runtime/runtime.h"

enum { USAGE_MESSAGE_SIZE = 320, USAGE_ENTRIES_MAX = 20000000 };
/* The bytes and inodes counted for what is too large to measure, so that it can hide nothing. */
#define USAGE_UNMEASURED (INT64_C(1) << 50)

struct disk_usage {
    int64_t bytes, inodes;
};
#define USAGE_SANDBOXES  "sandboxes/"
#define USAGE_CONTAINERS "containers/"
#define USAGE_SNAPSHOTS  "snapshots/"
enum { USAGE_TERMINATED = POD_CONTAINERS_MAX + 1 };
/* A directory in which containerd keeps files that a pod can write. */
struct runtime_directory {
    char name[sizeof USAGE_CONTAINERS + RT_ID_SIZE]; /* begins with one of the three above */
    size_t container; /* index of a running container, USAGE_TERMINATED or POD_CONTAINERS_MAX */
};
struct pod_usage {
    struct pod *pod;
    struct disk_usage files;     /* own volumes on disk, logs, messages */
    struct disk_usage layers;    /* writable layers and runtime directories */
    struct disk_usage images;    /* see usage_charge_images */
    struct disk_usage uncharged; /* the images' blobs, and their layers within the allowance */
    bool is_entitled;            /* its namespace is within its requests plus its entitlement */
    bool is_stuck;               /* evicted, but the runtime has no space to record its exit */
    bool is_exempt;              /* usage_choose skips the pod */
    int64_t container_bytes[POD_CONTAINERS_MAX]; /* writable layer and logs */
    yyjson_val *full_volume;                     /* an emptyDir beyond its sizeLimit, or NULL */
    int64_t deleted_bytes;          /* the part of `files` and `layers` that is in deleted files */
    int64_t terminated_bytes;       /* the part of `layers` whose containers are not running */
    int64_t terminated_bytes_max;   /* the largest such layer */
    char largest_layer[RT_ID_SIZE]; /* of its images; "" = none that is charged */
    int64_t memory, pids;
    char (*running)[RT_ID_SIZE]; /* owned; IDs of the containers to search for deleted files */
    size_t running_count;
    struct runtime_directory *directories; /* owned */
    size_t directory_count;
};
/* Adds `part` to `sum`, saturating. */
void usage_add(struct disk_usage *sum, struct disk_usage part);
/* Records that a layer of `bytes` in usage->layers has no running container. The pod's limit
 * applies to each such layer separately, so that a restart does not double the usage. */
void usage_mark_terminated(struct pod_usage *usage, int64_t bytes);
void usage_fini(struct pod_usage *usage);
/* Reports whether the pod has an ephemeral-storage limit, or a sizeLimit on a volume on disk. */
bool usage_has_limits(const struct pod *pod);
/* Selects the directories of the pod's sandboxes and containers for usage_measure. That includes
 * each writable layer whose directory `layers` (rt_storage.layers, or NULL) knows. */
void usage_select_runtime(struct pod_usage *usage, const struct rt_pod *observed,
                          const struct tt_map *layers);
/* Formats the path of the runtime directory `name`, or "" if `image_fs` is unknown. */
void usage_runtime_path(const char *image_fs, const char *name, char out[PATH_MAX]);
/* Accounts for the image below `layer`, a writable layer of the last of `usages`. A layer counts
 * toward the `images` of one of its users if all of them are in one namespace, none is critical,
 * and each image is removable. `blobs` is the image's entry in storage->removable_images, or NULL,
 * and counts toward `uncharged` on the same conditions. */
void usage_add_image(struct pod_usage *usages, size_t count, const struct rt_layer *layer,
                     const struct rt_storage *storage, struct rt_layer *blobs);
/* Clears each `largest_layer` for which no pod is charged. Call it after all images are added. */
void usage_finish_images(struct pod_usage *usages, size_t count, const struct rt_storage *storage);
/* Moves `allowance` in total from `images` to `uncharged` for the pods of `ns`. */
void usage_charge_images(struct pod_usage *usages, size_t count, const char *ns,
                         struct disk_usage allowance);
struct usage_scan {
    const char *root;     /* the data directory */
    const char *image_fs; /* the directory of containerd's snapshotter, or "" */
    size_t entries_max;   /* directory entries per namespace */
    const atomic_bool *cancel;
};
/* Adds each pod's emptyDir and generated volumes on disk, logs and messages to `files` and its
 * selected runtime directories to `layers`, and sets `full_volume` if a volume exceeds its
 * sizeLimit. Once a namespace has reached `entries_max`, its remaining trees count as at least
 * USAGE_UNMEASURED. Returns early once `cancel` is set. */
void usage_measure(struct pod_usage *usages, size_t count, const struct usage_scan *scan);
/* Reports whether the measured usage exceeds an emptyDir's sizeLimit or the ephemeral-storage limit
 * of the pod or of a container, and if so writes which one to `message`. Ignores deleted files,
 * which may belong to a persistent volume. */
bool usage_exceeds_limits(const struct pod_usage *usage, char message[USAGE_MESSAGE_SIZE]);

/* A pod can prolong a walk without using space: with hard links, or by moving a directory ahead of
 * the walk. The number of entries is therefore limited. */
struct usage_walk {
    const atomic_bool *cancel;
    size_t entries_left;
};
/* Returns the usage of the tree below `path`, or 0 if it is not on the file system of `root`. Skips
 * mounts and follows no symbolic link in the tree. A tree that is more than 256 levels deep or
 * exceeds walk->entries_left counts as at least USAGE_UNMEASURED. Blocks, and returns early once
 * walk->cancel is set. */
struct disk_usage usage_measure_directory(const char *path, const char *root,
                                          struct usage_walk *walk);

struct usage_query {
    enum eviction_signal signal;
    bool is_one_fs; /* nodefs and imagefs are the same file system */
};
/* Reports whether the signal is the free bytes, not the inodes, of nodefs or imagefs. */
bool usage_is_space(enum eviction_signal signal);
/* Returns how much of the signal's resource the pod uses, or 0 if that is below 1 MiB, 100 inodes
 * or 10 process IDs. `files` counts for nodefs, and `layers` and `images` for imagefs; all count
 * for either if query.is_one_fs is set. */
int64_t usage_of(const struct pod_usage *usage, struct usage_query query);
/* Returns the pod's memory or ephemeral-storage request in bytes, depending on the signal. Returns
 * 0 for inodes and process IDs. */
int64_t usage_request(const struct pod *pod, enum eviction_signal signal);
/* Returns the pod to evict, or NULL. As in Kubernetes, pods that exceed their requests come first,
 * then those with the lowest priority. Among those that exceed their requests, the namespace with
 * the largest sum of excesses goes first, and in it the pod with the largest excess. Skips
 * finished, critical and exempt pods, and those for which usage_of returns 0. */
const struct pod_usage *usage_choose(const struct pod_usage *usages, size_t count,
                                     struct usage_query query);
/* Returns the largest sum of what the running pods of one namespace use beyond their requests, or
 * of all that they use if `ignores_requests` is set. Skips critical pods. */
int64_t usage_largest_excess(const struct pod_usage *usages, size_t count, struct usage_query query,
                             bool ignores_requests);
/* Returns the pod of `ns` that uses the most, or NULL. Skips finished and critical pods, and those
 * for which usage_of returns 0. */
const struct pod_usage *usage_choose_in(const struct pod_usage *usages, size_t count,
                                        struct usage_query query, const char *ns);
/* Reports whether spec.priority is at least 2000000000 (system-cluster-critical), which exempts the
 * pod from eviction. */
bool usage_is_critical(const struct pod *pod);

#endif
