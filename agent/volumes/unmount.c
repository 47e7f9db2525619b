/* Mount points come from mountinfo. Each is opened beneath the directory without following
 * symlinks, and unmounted through that file descriptor. */
#include "agent/volumes/unmount.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <linux/openat2.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mount.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/str.h"

enum {
    LAYERS_MAX = 64,
    MOUNT_POINT_SIZE = 2 * PATH_MAX,
    ROUNDS_MAX = 64,       /* unmounting may reveal hidden mounts */
    MOUNT_POINT_FIELD = 4, /* zero-based field of a mountinfo line */
};

/* Unmounts `fd`. Returns 0 or errno, which is EINVAL if it is not a mount point. The tree is made
 * private first, so that the unmount does not propagate to the node's own mounts. */
static int unmount_fd(int fd)
{
    char path[64];
    (void)snprintf(path, sizeof path, "/proc/self/fd/%d", fd);
    return mount(NULL, path, NULL, MS_REC | MS_PRIVATE, NULL) == 0 && umount2(path, MNT_DETACH) == 0
               ? 0
               : errno;
}

int unmount_all_at(const char *path, struct tt_err *err)
{
    for (int i = 0; i < LAYERS_MAX; i++) {
        int fd = open(path, O_PATH | O_NOFOLLOW | O_CLOEXEC);
        int failed = fd >= 0 ? unmount_fd(fd) : errno;
        if (fd >= 0) {
            (void)close(fd); /* O_PATH only */
        }
        if (failed != 0) {
            return failed == EINVAL || failed == ENOENT
                       ? TT_OK
                       : TT_FAIL_ERRNO(err, failed, "unmount %s", path);
        }
    }
    return TT_FAIL(err, TT_EBUSY, "%s keeps being remounted", path);
}

/* Reads the three digits of an octal escape. */
static int read_escape(FILE *list)
{
    int value = 0;
    for (int i = 0; i < 3; i++) {
        value = value * 8 + (getc_unlocked(list) - '0');
    }
    return value;
}

/* Reads a mountinfo line of any length and stores its mount point, or "" if that does not fit.
 * Returns false at the end of the file. */
static bool read_mount_point(FILE *list, char path[MOUNT_POINT_SIZE])
{
    size_t field = 0, size = 0;
    int c;
    while ((c = getc_unlocked(list)) != EOF && c != '\n') {
        if (c == ' ') {
            field++;
        } else if (field == MOUNT_POINT_FIELD && size < MOUNT_POINT_SIZE) {
            path[size++] = (char)(c == '\\' ? read_escape(list) : c);
        }
    }
    path[size < MOUNT_POINT_SIZE ? size : 0] = '\0';
    return c != EOF;
}

static bool unmount_beneath(int directory, const char *path)
{
    const struct open_how how = {.flags = O_PATH | O_NOFOLLOW | O_CLOEXEC,
                                 .resolve = RESOLVE_BENEATH | RESOLVE_NO_SYMLINKS};
    int fd = (int)syscall(SYS_openat2, directory, path, &how, sizeof how);
    if (fd < 0) {
        return false;
    }
    bool is_done = unmount_fd(fd) == 0;
    (void)close(fd); /* O_PATH only */
    return is_done;
}

/* Makes one pass over mountinfo. An unreachable mount point may be hidden by another mount. */
static int unmount_listed(int directory, struct tt_str top, size_t *ret_count, struct tt_err *err)
{
    char mount_point[MOUNT_POINT_SIZE];
    FILE *list = fopen("/proc/self/mountinfo", "re");
    if (list == NULL) {
        return TT_FAIL_ERRNO(err, errno, "open /proc/self/mountinfo");
    }
    *ret_count = 0;
    while (read_mount_point(list, mount_point)) {
        struct tt_str path = tt_str_c(mount_point);
        if (tt_str_starts(path, top) && path.len > top.len && path.ptr[top.len] == '/' &&
            unmount_beneath(directory, path.ptr + top.len + 1)) {
            (*ret_count)++;
        }
    }
    int r = ferror(list) ? TT_FAIL_ERRNO(err, errno, "read /proc/self/mountinfo") : TT_OK;
    (void)fclose(list); /* nothing was written */
    return r;
}

int unmount_all_below(const char *directory, struct tt_err *err)
{
    char top[PATH_MAX];
    size_t count = 1;
    int fd = open(directory, O_PATH | O_DIRECTORY | O_CLOEXEC);
    int failed = fd >= 0 && realpath(directory, top) != NULL ? 0 : errno;
    int r = failed == 0 || failed == ENOENT ? TT_OK : TT_FAIL_ERRNO(err, failed, "%s", directory);
    for (int i = 0; failed == 0 && r == TT_OK && count > 0 && i < ROUNDS_MAX; i++) {
        r = unmount_listed(fd, tt_str_c(top), &count, err);
    }
    if (fd >= 0) {
        (void)close(fd); /* O_PATH only */
    }
    return r;
}
