/* Removes directory trees. This file is separate from file.c because it needs Linux.
 * Failure modes: a removal continues after a failure and may leave deep directories as
 * `.removing-*` in the root of the tree, which the next call removes like any other entry. Mounts
 * inside the tree are never entered, and the removal fails at the mount point. */
#include "base/file.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/openat2.h>
#include <stdio.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/rng.h"

enum {
    DIR_DEPTH_MAX = 32,          /* directory levels open at once */
    REMOVAL_ROUNDS_MAX = 1 << 16 /* a tree that keeps growing is left for a later call */
};

/* The state of one tree removal. Directories deeper than DIR_DEPTH_MAX are moved to the root of the
 * tree and removed in the next round, so a tree of any depth (a container can create one) needs a
 * bounded number of descriptors and stack frames. Each move reduces the depth, so the rounds
 * terminate. */
struct removal {
    int root_fd;        /* the directory being removed */
    bool is_superuser;  /* the user needs no permissions */
    bool has_moved;     /* a directory was moved, so another round is needed */
    int result;         /* first error, or TT_OK */
    struct tt_err *err; /* borrowed; receives only the first error */
};

static void removal_failed(struct removal *removal, int cause, const char *what, const char *name)
{
    if (removal->result == TT_OK) {
        removal->result = TT_FAIL_ERRNO(removal->err, cause, "%s %s", what, name);
    }
}

static void move_up(struct removal *removal, int dir_fd, const char *name)
{
    char unique[64];
    (void)snprintf(unique, sizeof unique, ".removing-%016llx", (unsigned long long)tt_random_u64());
    if (renameat(dir_fd, name, removal->root_fd, unique) == 0) {
        removal->has_moved = true;
    } else if (errno != ENOENT) {
        removal_failed(removal, errno, "move up", name);
    }
}

static bool read_mount_id(int fd, uint64_t *ret_id)
{
    struct statx info;
    if (statx(fd, "", AT_EMPTY_PATH, STATX_MNT_ID, &info) != 0 ||
        (info.stx_mask & STATX_MNT_ID) == 0) {
        return false;
    }
    *ret_id = info.stx_mnt_id;
    return true;
}

/* Emulates RESOLVE_NO_XDEV for one path component. Fails with ENOSYS if a mount ID is unknown. */
static int open_in_same_mount(int dir_fd, const char *name, int flags)
{
    uint64_t parent = 0, child = 0;
    int fd = openat(dir_fd, name, flags);
    if (fd < 0) {
        return -1;
    }
    bool is_known = read_mount_id(dir_fd, &parent) && read_mount_id(fd, &child);
    if (is_known && parent == child) {
        return fd;
    }
    (void)close(fd); /* read-only */
    errno = is_known ? EXDEV : ENOSYS;
    return -1;
}

/* Opens a directory. Fails with EXDEV at a mount point, including a bind mount of the same file
 * system. */
static int open_no_xdev(int dir_fd, const char *name, uint64_t flags)
{
    const struct open_how how = {.flags = flags | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC,
                                 .resolve = RESOLVE_NO_XDEV};
    int fd = (int)syscall(SYS_openat2, dir_fd, name, &how, sizeof how);
    /* systemd's RestrictSUIDSGID=, which the server's unit sets, disables openat2. */
    return fd < 0 && errno == ENOSYS ? open_in_same_mount(dir_fd, name, (int)how.flags) : fd;
}

/* Gives the owner full access to the directory `fd`, which has O_PATH, and closes it. A program of
 * the same user may have withheld that access. Accepts -1. */
static void unlock_dir(int fd)
{
    struct stat info;
    char path[32];
    if (fd < 0) {
        return;
    }
    if (fstat(fd, &info) == 0 && (info.st_mode & S_IRWXU) != S_IRWXU) {
        (void)snprintf(path, sizeof path, "/proc/self/fd/%d", fd);
        (void)chmod(path, S_IRWXU); /* the removal reports a failure */
    }
    (void)close(fd); /* nothing was written */
}

static int fail_mount_point(struct tt_err *err, const char *name)
{
    return TT_FAIL(err, TT_EBUSY, "%s is a mount point and was not removed: unmount it", name);
}

static void empty_dir(struct removal *removal, int dir_fd, const char *name, unsigned depth);

/* Removes one directory entry recursively. */
static void remove_entry(struct removal *removal, int dir_fd, const char *name, unsigned depth)
{
    if (unlinkat(dir_fd, name, 0) == 0 || errno == ENOENT) {
        return;
    }
    if (errno != EISDIR && errno != EPERM) {
        removal_failed(removal, errno, "remove", name);
        return;
    }
    if (!removal->is_superuser) {
        unlock_dir(open_no_xdev(dir_fd, name, O_PATH));
    }
    if (depth < DIR_DEPTH_MAX) {
        empty_dir(removal, dir_fd, name, depth);
    }
    if (unlinkat(dir_fd, name, AT_REMOVEDIR) == 0 || errno == ENOENT) {
        return;
    }
    if (depth >= DIR_DEPTH_MAX && (errno == ENOTEMPTY || errno == EEXIST)) {
        move_up(removal, dir_fd, name);
    } else {
        removal_failed(removal, errno, "remove directory", name);
    }
}

/* Removes all entries of a directory, continuing after failures. DIR_DEPTH_MAX bounds both the
 * recursion and the number of open directories. */
static void empty_dir(struct removal *removal, int dir_fd, const char *name, unsigned depth)
{
    int fd = open_no_xdev(dir_fd, name, O_RDONLY);
    DIR *dir = fd >= 0 ? fdopendir(fd) : NULL;
    if (!dir) {
        if (errno == EXDEV && removal->result == TT_OK) {
            removal->result = fail_mount_point(removal->err, name);
        } else if (errno != ENOENT) {
            removal_failed(removal, errno, "open directory", name);
        }
        if (fd >= 0) {
            (void)close(fd); /* read-only */
        }
        return;
    }
    const struct dirent *entry;
    while ((entry = readdir(dir)) != NULL) {
        if (strcmp(entry->d_name, ".") != 0 && strcmp(entry->d_name, "..") != 0) {
            remove_entry(removal, fd, entry->d_name, depth + 1);
        }
    }
    (void)closedir(dir); /* also closes fd, which is read-only */
}

static int remove_dir(const char *path, struct tt_err *err)
{
    bool is_superuser = geteuid() == 0;
    if (!is_superuser) {
        unlock_dir(open(path, O_PATH | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC));
    }
    int fd = open(path, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    if (fd < 0) {
        return TT_FAIL_ERRNO(err, errno, "open directory %s", path);
    }
    int parent = open_no_xdev(fd, "..", O_PATH); /* fails with EXDEV if path is a mount point */
    if (parent < 0 && errno == EXDEV) {
        (void)close(fd); /* read-only */
        return fail_mount_point(err, path);
    }
    if (parent >= 0) {
        (void)close(parent);
    }
    struct removal removal = {
        .root_fd = fd, .is_superuser = is_superuser, .has_moved = true, .err = err};
    for (unsigned i = 0; i < REMOVAL_ROUNDS_MAX && removal.has_moved; i++) {
        removal.has_moved = false;
        empty_dir(&removal, fd, ".", 0);
    }
    (void)close(fd); /* read-only */
    if (removal.result == TT_OK && unlinkat(AT_FDCWD, path, AT_REMOVEDIR) != 0 && errno != ENOENT) {
        return TT_FAIL_ERRNO(err, errno, "remove directory %s", path);
    }
    return removal.result;
}

int tt_dir_remove_tree(const char *path, struct tt_err *err)
{
    if (unlink(path) == 0 || errno == ENOENT) {
        return TT_OK;
    }
    int r = errno == EISDIR || errno == EPERM ? remove_dir(path, err)
                                              : TT_FAIL_ERRNO(err, errno, "remove %s", path);
    return r == TT_OK ? TT_OK : TT_WRAP(err, r, "remove tree %s", path);
}
