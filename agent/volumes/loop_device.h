/* Mounts an ext4 image through a loop device. The kernel releases the device when the last mount
 * of the file system is gone, so unmounting is the only cleanup.
 *
 * Ownership: paths are borrowed.
 * Thread: any; blocks. The caller serializes the calls for one image.
 * Errors: TT_EUNAVAILABLE if this node cannot use loop devices or ext4 at all, which a shortage of
 * devices never returns; otherwise the errno. */
#ifndef AGENT_VOLUMES_LOOP_DEVICE_H
#define AGENT_VOLUMES_LOOP_DEVICE_H

#include <stdbool.h>

#include "base/err.h"

/* Mounts the file system in the open file `image_fd` on `directory`. The mount inherits nosuid,
 * nodev and noexec from the mount that holds the image. */
int loop_device_mount(int image_fd, const char *directory, struct tt_err *err) TT_MUST_USE;
/* Determines whether the image is attached to a device, that is, whether anything still uses it. */
int loop_device_is_attached(const char *image, bool *ret_is_attached,
                            struct tt_err *err) TT_MUST_USE;

#endif
