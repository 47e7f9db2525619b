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
#include <unistd.h>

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
    int listed = glob("/dev/loop[0-9]*", GLOB_ERR, NULL, &found);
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

bool loop_device_is_attached(const char *image)
{
    struct device device = {.fd = -1};
    int fd = open(image, O_PATH | O_CLOEXEC);
    if (fd < 0) {
        return false;
    }
    bool is_attached = find_attached(fd, &device) == 0 && device.fd >= 0;
    if (is_attached) {
        (void)close(device.fd); /* read-only */
    }
    (void)close(fd); /* O_PATH only */
    return is_attached;
}

/* Attaches the image to a free device. Returns 0 or errno, which is EBUSY if another process took
 * the device first. Direct I/O, where the disk supports it, avoids caching the data twice. */
static int attach(int image_fd, struct device *device)
{
    const struct loop_config config = {.fd = (unsigned)image_fd,
                                       .block_size = BLOCK_BYTES,
                                       .info.lo_flags = LO_FLAGS_AUTOCLEAR | LO_FLAGS_DIRECT_IO};
    int control = open("/dev/loop-control", O_RDWR | O_CLOEXEC);
    if (control < 0) {
        return errno;
    }
    int number = ioctl(control, LOOP_CTL_GET_FREE);
    int failed = number >= 0 ? 0 : errno;
    (void)close(control); /* nothing was written */
    if (failed != 0) {
        return failed;
    }
    (void)snprintf(device->path, sizeof device->path, "/dev/loop%d", number);
    int fd = open(device->path, O_RDWR | O_CLOEXEC);
    if (fd < 0) {
        return errno;
    }
    if (ioctl(fd, LOOP_CONFIGURE, &config) == 0) {
        device->fd = open(device->path, O_RDONLY | O_CLOEXEC);
    }
    failed = device->fd >= 0 ? 0 : errno;
    (void)close(fd); /* nothing was written */
    return failed;
}

int loop_device_mount(int image_fd, const char *directory, struct tt_err *err)
{
    struct device device = {.fd = -1};
    int failed = find_attached(image_fd, &device);
    for (int i = 0; device.fd < 0 && i < ATTEMPTS_MAX && failed == (i == 0 ? 0 : EBUSY); i++) {
        failed = attach(image_fd, &device);
    }
    bool is_attached = device.fd >= 0;
    if (is_attached) {
        /* Initializing the inode tables would punch holes in the image. */
        bool ok = mount(device.path, directory, "ext4", 0, "noinit_itable,errors=remount-ro") == 0;
        failed = ok ? 0 : errno;
        (void)close(device.fd); /* read-only */
    }
    if (failed == 0) {
        return TT_OK;
    }
    int r = TT_FAIL_ERRNO(err, failed, "%s", is_attached ? "mount ext4" : "attach a loop device");
    /* A shortage, which a tenant might cause, does not count as a missing feature. */
    bool is_unsupported = failed == ENOENT || failed == ENODEV || r == TT_EFORBIDDEN ||
                          (failed == EINVAL && !is_attached); /* Linux before 5.8 */
    return TT_WRAP(err, is_unsupported ? TT_EUNAVAILABLE : r, "%s", directory);
}
