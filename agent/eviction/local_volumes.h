/* Attributes disk pressure to the namespace whose provisioned PersistentVolumes caused it. See ADR
 * 0487.
 *
 * Ownership: a zero-initialized value; local_volumes_clear frees its contents.
 * Thread: the loop thread, except the functions that measure, which block.
 * Errors: files that cannot be read are not counted. */
#ifndef AGENT_EVICTION_LOCAL_VOLUMES_H
#define AGENT_EVICTION_LOCAL_VOLUMES_H

#include "agent/eviction/usage.h"
#include "agent/volumes/claims.h"
#include "base/map.h"

struct local_volume {
    char *namespace, *directory; /* owned */
    int64_t capacity;            /* bytes */
    struct disk_usage baseline;  /* its usage when the disk last had ample space */
    struct disk_usage used;
};
struct local_volumes {
    struct local_volume *items; /* owned; sorted by namespace */
    size_t count;
    bool has_baseline;
};
/* The share of the volumes of one namespace in the pressure. */
struct volume_charge {
    const char *namespace; /* borrowed until local_volumes_clear; NULL = no volume has a share */
    int64_t amount;
    bool ignores_capacity; /* growth within the capacities counts too */
};

/* The space of the node's file system, in bytes. */
struct volume_space {
    int64_t available;
    int64_t reserved;  /* by the images of volumes */
    int64_t reference; /* the sum of both before the current shortage began; 0 = unknown */
};

/* Reports whether the data directory `root` holds a volume, with or without a PersistentVolume.
 * Returns true if the directory of the volumes exists but cannot be opened. */
bool local_volumes_exist(const char *root);
/* Returns the bytes that the images of volumes occupy on the file system of `root`. */
int64_t local_volumes_measure_reserved(const char *root);
/* Reports whether a baseline may be measured: twice the threshold must be available. Images count
 * as available, but only until other files have taken half of the space that the images left above
 * the threshold. A later baseline would hide the growth that causes pressure. */
bool local_volumes_has_ample_space(struct volume_space space, int64_t threshold);
/* Measures every volume directory below the data directory `root`. Returns a map from directory to
 * struct disk_usage, which the caller frees. Omits a directory that is too deep or too large to
 * measure. Returns early once `cancel` is set. */
struct tt_map *local_volumes_measure_baseline(const char *root, const atomic_bool *cancel);
/* Fills the empty `volumes` with the volumes that are provisioned on this node, without measuring
 * them. `baseline` is a result of local_volumes_measure_baseline, or NULL; a volume that it lacks
 * has a baseline of 0. */
void local_volumes_list(struct local_volumes *volumes, const struct claims *claims,
                        const struct tt_map *baseline);
/* Sets `used` of each listed volume; it is 0 for a volume that is not on the file system of
 * scan->root. Limits the entries per namespace and returns early as usage_measure does. */
void local_volumes_measure(struct local_volumes *volumes, const struct usage_scan *scan);
/* Returns the namespace whose volumes have the largest charge. The charge is their total growth
 * since the baseline if there is one and that growth reaches `threshold`. Otherwise it is only the
 * growth beyond each volume's capacity, which does not apply to inodes. */
struct volume_charge local_volumes_charge(const struct local_volumes *volumes,
                                          struct usage_query query, int64_t threshold);
/* Returns the charge of the namespace whose volumes cause the pressure. It has no namespace if the
 * pods of some namespace contribute at least as much or, for inodes, if it is below `threshold`.
 * `used` is the usage of the whole file system. */
struct volume_charge local_volumes_find_cause(const struct local_volumes *volumes,
                                              const struct pod_usage *pods, size_t pod_count,
                                              struct usage_query query, int64_t threshold,
                                              int64_t used);
/* Reports whether the pod is in charge.namespace, which must not be NULL, and mounts a volume that
 * has grown since the baseline. Unless charge.ignores_capacity is set, bytes count only beyond the
 * volume's capacity. */
bool local_volumes_is_charged(const struct local_volumes *volumes, struct volume_charge charge,
                              struct usage_query query, const struct pod *pod, const char *root);
void local_volumes_clear(struct local_volumes *volumes);

#endif
