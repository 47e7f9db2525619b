/* Limits a provisioned volume to its capacity by keeping it in a preallocated ext4 image, and
 * limits the images of a namespace to a share of the disk. See ADR 0488.
 *
 *   volumes/NAME                     symlink to .images/NAME/mount/data
 *   volumes/.images/NAME/image       the file system
 *   volumes/.images/NAME/image.new   the same, until it is complete
 *   volumes/.images/NAME/namespace   the namespace whose share the image uses
 *   volumes/.images/NAME/mount       the mount point
 *
 * The symlink dangles while the image is not mounted, so nothing can write to the bare mount point.
 * The name `image` marks an image as complete: it may hold data, and only disk_image_remove deletes
 * it. A lost symlink or mount point is restored.
 * Every `path` below is the absolute path volumes/NAME, whose parent exists.
 *
 * Ownership: arguments are borrowed.
 * Thread: any; blocks. A lock on .images serializes the changes, so make them in the lane of
 * files.h. A lock on .images/NAME keeps the agent away from an image during a check or repair.
 * Errors: the errno, reported with the path. */
#ifndef AGENT_VOLUMES_DISK_IMAGE_H
#define AGENT_VOLUMES_DISK_IMAGE_H

#include "agent/eviction/thresholds.h"

struct disk_image_spec {
    const char *namespace;
    int64_t capacity;                       /* bytes */
    const struct eviction_options *options; /* the share and the eviction thresholds */
};
/* Reports whether the volume has a complete image, even if `path` itself is missing. */
bool disk_image_exists(const char *path);
/* Returns the bytes that all images below the directory `volumes` occupy. */
int64_t disk_image_reserved(const char *volumes);
/* Creates and mounts a volume. Returns TT_EEXISTS if `path` or its image exists, TT_ENOSPACE if the
 * volume exceeds the namespace's share, or TT_EUNAVAILABLE if this node does not support images. */
int disk_image_create(const char *path, const struct disk_image_spec *spec,
                      struct tt_err *err) TT_MUST_USE;
/* Checks and mounts the image of an existing volume, unless `path` is accessible. Returns TT_EBUSY
 * while the image is being checked, or TT_ECORRUPT if it needs a manual repair. */
int disk_image_mount(const char *path, struct tt_err *err) TT_MUST_USE;
/* Unmounts and deletes the volume's image, but not `path`. Succeeds if there is none. Returns
 * TT_EBUSY while a process still uses or checks the file system. */
int disk_image_remove(const char *path, struct tt_err *err) TT_MUST_USE;

#endif
