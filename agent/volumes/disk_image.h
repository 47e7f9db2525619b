/* Limits a provisioned volume to its capacity by keeping it in a preallocated ext4 image, and
 * limits the images of a namespace to a share of the disk. See ADR 0488.
 *
 *   volumes/NAME                     symlink to .images/NAME/mount/data
 *   volumes/.images/NAME/image       the file system
 *   volumes/.images/NAME/namespace   the namespace whose share the image uses
 *   volumes/.images/NAME/mount       the mount point
 *
 * The symlink dangles while the image is not mounted, so nothing can write to the bare mount point.
 * It is created last: an image without it is left over from a crash, and no pod has used it.
 * Every `path` below is the absolute path volumes/NAME, whose parent exists.
 *
 * Ownership: arguments are borrowed.
 * Thread: any; blocks. A lock on .images serializes the changes.
 * Errors: the errno, reported with the path. */
#ifndef AGENT_VOLUMES_DISK_IMAGE_H
#define AGENT_VOLUMES_DISK_IMAGE_H

#include "agent/eviction/thresholds.h"

struct disk_image_spec {
    const char *namespace;
    int64_t capacity;                       /* bytes */
    const struct eviction_options *options; /* the share and the eviction thresholds */
};
/* Creates and mounts a volume, unless `path` exists. Returns TT_ENOSPACE if the volume exceeds the
 * namespace's share, or TT_EUNAVAILABLE if this node does not support images. */
int disk_image_create(const char *path, const struct disk_image_spec *spec,
                      struct tt_err *err) TT_MUST_USE;
/* Mounts the image of the existing volume `path`. Succeeds if it is mounted or has no image. */
int disk_image_mount(const char *path, struct tt_err *err) TT_MUST_USE;
/* Unmounts and deletes the volume's image, but not `path`. Succeeds if there is none. Returns
 * TT_EBUSY while a process still uses the file system. */
int disk_image_remove(const char *path, struct tt_err *err) TT_MUST_USE;

#endif
