/* A container can keep an image mounted after the node has unmounted it. Its device is then reused,
 * because two devices for one image would corrupt the file system. */
#include "agent/volumes/loop_device.h"

#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <linux/loop.h>
#include <stdio.h>
#include <sys/ioctl.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#define CONTROL "/dev/loop-control"
#define NODES   "/dev/loop[0-9]*"

enum { ATTEMPTS_MAX = 16, BLOCK_BYTES = 4096 };

struct device {
    char path[32];
    int fd; /* keeps the device attached until it is mounted; read-only, as some kernels require */
};

/* Opens the device to which the image is attached, if there is one. Returns 0 or errno. */
static int find_attached(int image_fd, struct device *device)
{
    struct stat image;
    glob_t found = {0};
    if (fstat(image_fd, &image) != 0) {
        return errno;
    }
    int listed = glob(NODES, GLOB_ERR, NULL, &found);
    int failed = listed == 0 || listed == GLOB_NOMATCH ? 0 : EIO;
    for (size_t i = 0; failed == 0 && device->fd < 0 && i < found.gl_pathc; i++) {
        struct loop_info64 info = {0};
        int fd = open(found.gl_pathv[i], O_RDONLY | O_CLOEXEC);
        if (fd < 0 || ioctl(fd, LOOP_GET_STATUS64, &info) != 0) {
            failed = errno == ENXIO || errno == ENOENT ? 0 : errno; /* unused or removed */
        } else if (info.lo_device == image.st_dev && info.lo_inode == image.st_ino) {
            (void)snprintf(device->path, sizeof device->path, "%s", found.gl_pathv[i]);
            device->fd = fd;
        }
        if (fd >= 0 && device->fd < 0) {
            (void)close(fd); /* read-only */
        }
    }
    globfree(&found);
    return failed;
}

int loop_device_is_attached(const char *image, bool *ret_is_attached, struct tt_err *err)
{
    struct device device = {.fd = -1};
    int fd = open(image, O_PATH | O_CLOEXEC);
    if (fd < 0) {
        return TT_FAIL_ERRNO(err, errno, "%s", image);
    }
    int failed = find_attached(fd, &device);
    *ret_is_attached = device.fd >= 0;
    if (device.fd >= 0) {
        (void)close(device.fd); /* read-only */
    }
    (void)close(fd); /* O_PATH only */
    return failed == 0 ? TT_OK : TT_FAIL_ERRNO(err, failed, "list the loop devices");
}

static bool has_no_nodes(void)
{
    glob_t found = {0};
    bool has_none = glob(NODES, GLOB_ERR, NULL, &found) == GLOB_NOMATCH;
    globfree(&found);
    return has_none;
}

/* Fails with the errno `failed`, or with TT_EUNAVAILABLE if the node lacks a feature. */
static int fail(int failed, bool is_unsupported, const char *action, struct tt_err *err)
{
    int r = TT_FAIL_ERRNO(err, failed, "%s", action);
    return is_unsupported ? TT_WRAP(err, TT_EUNAVAILABLE, "the node does not support images") : r;
}

/* Attaches the image to a free device. Leaves device->fd negative if another process took the
 * device first. Direct I/O, where the disk supports it, avoids caching the data twice. */
static int attach(int control, int image_fd, struct device *device, struct tt_err *err)
{
    const struct loop_config config = {.fd = (unsigned)image_fd,
                                       .block_size = BLOCK_BYTES,
                                       .info.lo_flags = LO_FLAGS_AUTOCLEAR | LO_FLAGS_DIRECT_IO};
    int number = ioctl(control, LOOP_CTL_GET_FREE);
    if (number < 0) {
        return TT_FAIL_ERRNO(err, errno, "find a free loop device");
    }
    (void)snprintf(device->path, sizeof device->path, "/dev/loop%d", number);
    int fd = open(device->path, O_RDWR | O_CLOEXEC);
    int failed = fd >= 0 ? 0 : errno;
    if (failed == ENOENT && !has_no_nodes()) { /* a static /dev */
        return TT_FAIL(err, TT_ENOSPACE,
                       "no loop device is free: create %s on the node, or delete claims",
                       device->path);
    }
    if (failed != 0) {
        return fail(failed, failed == ENOENT, device->path, err);
    }
    if (ioctl(fd, LOOP_CONFIGURE, &config) == 0) {
        device->fd = open(device->path, O_RDONLY | O_CLOEXEC);
    }
    failed = device->fd >= 0 ? 0 : errno;
    (void)close(fd);                        /* nothing was written */
    bool is_unsupported = failed == EINVAL; /* Linux before 5.8 */
    return failed == 0 || failed == EBUSY
               ? TT_OK
               : fail(failed, is_unsupported, "attach a loop device", err);
}

/* Opens the image's device, and attaches one first if there is none. */
static int open_device(int image_fd, struct device *device, struct tt_err *err)
{
    int control = open(CONTROL, O_RDWR | O_CLOEXEC);
    if (control < 0) {
        return fail(errno, errno == ENOENT || errno == ENODEV || errno == EACCES || errno == EPERM,
                    CONTROL, err);
    }
    int failed = find_attached(image_fd, device);
    int r = failed == 0 ? TT_OK : TT_FAIL_ERRNO(err, failed, "list the loop devices");
    for (int i = 0; r == TT_OK && device->fd < 0; i++) {
        r = i < ATTEMPTS_MAX ? attach(control, image_fd, device, err)
                             : TT_FAIL_ERRNO(err, EBUSY, "attach a loop device");
    }
    (void)close(control); /* nothing was written */
    return r;
}

int loop_device_mount(int image_fd, const char *directory, struct tt_err *err)
{
    struct device device = {.fd = -1};
    struct statvfs fs;
    int r = fstatvfs(image_fd, &fs) == 0 ? open_device(image_fd, &device, err)
                                         : TT_FAIL_ERRNO(err, errno, "read the mount options");
    if (r == TT_OK) {
        unsigned long flags = ((fs.f_flag & ST_NOSUID) != 0 ? MS_NOSUID : 0UL) |
                              ((fs.f_flag & ST_NODEV) != 0 ? MS_NODEV : 0UL) |
                              ((fs.f_flag & ST_NOEXEC) != 0 ? MS_NOEXEC : 0UL);
        /* Initializing the inode tables would punch holes in the image. */
        if (mount(device.path, directory, "ext4", flags, "noinit_itable,errors=remount-ro") != 0) {
            r = fail(errno, errno == ENODEV || errno == EACCES || errno == EPERM, "mount ext4",
                     err);
        }
        (void)close(device.fd); /* read-only */
    }
    return r != TT_OK ? TT_WRAP(err, r, "%s", directory) : TT_OK;
}
