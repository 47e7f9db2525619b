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

#include "base/file.h"

enum {
    LAYERS_MAX = 64,
    ROUNDS_MAX = 64,           /* unmounting may reveal hidden mounts */
    LIST_SIZE_MAX = 256 << 20, /* 100,000 mounts with the longest names */
    MOUNT_POINT_FIELD = 4,     /* zero-based field of a mountinfo line */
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

/* Extracts the mount point from a mountinfo line, decoding its three-digit octal escapes. */
static void read_mount_point(struct tt_str line, struct tt_buf *mount_point)
{
    struct tt_str field = TT_STR_NONE;
    for (int i = 0; i <= MOUNT_POINT_FIELD; i++) {
        (void)tt_str_cut(&line, ' ', &field); /* all fields are always present */
    }
    tt_buf_reset(mount_point);
    while (field.len > 0) {
        bool is_escaped = field.ptr[0] == '\\' && field.len >= 4;
        const char *c = field.ptr;
        tt_buf_char(mount_point, is_escaped
                                     ? (char)((c[1] - '0') * 64 + (c[2] - '0') * 8 + (c[3] - '0'))
                                     : c[0]);
        field = tt_str_skip(field, is_escaped ? 4 : 1);
    }
    tt_buf_char(mount_point, '\0');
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
    TT_AUTO_BUF struct tt_buf mount_point;
    TT_AUTO_BUF struct tt_buf list;
    tt_buf_init(&mount_point, (size_t)2 * PATH_MAX);
    int r = tt_file_read("/proc/self/mountinfo", LIST_SIZE_MAX, &list, err);
    struct tt_str rest = tt_buf_view(&list);
    struct tt_str line;
    *ret_count = 0;
    while (r == TT_OK && tt_str_cut(&rest, '\n', &line)) {
        read_mount_point(line, &mount_point);
        struct tt_str path = tt_buf_view(&mount_point);
        if (tt_str_starts(path, top) && path.len > top.len && path.ptr[top.len] == '/' &&
            unmount_beneath(directory, path.ptr + top.len + 1)) {
            (*ret_count)++;
        }
    }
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
