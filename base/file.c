#include "base/file.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/mem.h"
#include "base/rng.h"

/* Happy path of a replacement: create a temporary file next to the target, write, fsync, rename and
 * fsync the directory. A reader sees either the old or the new file, even after a crash.
 * Failure modes: if a step fails, the temporary file is removed and the old file remains. If only
 * the directory fsync fails, an error is returned although the new file is in place. */

static void close_quietly(int fd)
{
    if (fd >= 0) {
        (void)close(fd); /* read-only, or fsync already reported any error */
    }
}

static int read_all(int fd, const char *path, struct tt_buf *buf, struct tt_err *err)
{
    char chunk[8192];
    for (;;) {
        ssize_t count = read(fd, chunk, sizeof chunk);
        if (count < 0 && errno == EINTR) {
            continue;
        }
        if (count < 0) {
            return TT_FAIL_ERRNO(err, errno, "read %s", path);
        }
        if (count == 0) {
            break;
        }
        tt_buf_append(buf, chunk, (size_t)count);
        if (!tt_buf_ok(buf)) {
            return TT_FAIL(err, TT_ETOOLARGE, "read %s: the file exceeds %zu bytes", path,
                           buf->size_max);
        }
    }
    return TT_OK;
}

int tt_file_read(const char *path, size_t size_max, struct tt_buf *ret_buf, struct tt_err *err)
{
    tt_buf_init(ret_buf, size_max);
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0) {
        return TT_FAIL_ERRNO(err, errno, "open %s", path);
    }
    int r = read_all(fd, path, ret_buf, err);
    close_quietly(fd);
    return r;
}

static int write_all(int fd, const char *path, struct tt_str bytes, struct tt_err *err)
{
    while (bytes.len > 0) {
        ssize_t count = write(fd, bytes.ptr, bytes.len);
        if (count < 0 && errno == EINTR) {
            continue;
        }
        if (count < 0) {
            return TT_FAIL_ERRNO(err, errno, "write %s", path);
        }
        bytes = tt_str_skip(bytes, (size_t)count);
    }
    if (fsync(fd) != 0) {
        return TT_FAIL_ERRNO(err, errno, "fsync %s", path);
    }
    return TT_OK;
}

/* Creates a file with exactly `mode`, regardless of the umask, then writes and syncs `bytes`. */
static int write_new(const char *path, struct tt_str bytes, unsigned mode, struct tt_err *err)
{
    int fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (fd < 0) {
        return TT_FAIL_ERRNO(err, errno, "create %s", path);
    }
    int r = fchmod(fd, (mode_t)mode) == 0 ? TT_OK : TT_FAIL_ERRNO(err, errno, "chmod %s", path);
    if (r == TT_OK) {
        r = write_all(fd, path, bytes, err);
    }
    close_quietly(fd);
    return r;
}

/* Returns the directory part of `path`, or "." if there is none. */
static char *parent_of(const char *path)
{
    const char *slash = strrchr(path, '/');
    if (!slash) {
        return tt_xstrdup(".");
    }
    return slash == path ? tt_xstrdup("/") : tt_xstrndup(path, (size_t)(slash - path));
}

int tt_file_write_atomic(const char *path, struct tt_str bytes, unsigned mode, struct tt_err *err)
{
    TT_AUTO_FREE char *temporary =
        tt_xasprintf("%s.%016llx.tmp", path, (unsigned long long)tt_random_u64());
    TT_AUTO_FREE char *parent = parent_of(path);
    int r = write_new(temporary, bytes, mode, err);
    if (r == TT_OK && rename(temporary, path) != 0) {
        r = TT_FAIL_ERRNO(err, errno, "rename to %s", path);
    }
    if (r != TT_OK) {
        (void)unlink(temporary); /* it may not exist */
        return r;
    }
    return tt_dir_sync(parent, err);
}

static int create_one_dir(const char *path, unsigned mode, struct tt_err *err)
{
    struct stat info;
    if (mkdir(path, (mode_t)mode) == 0) {
        return TT_OK;
    }
    int cause = errno;
    if (cause == EEXIST && stat(path, &info) == 0 && S_ISDIR(info.st_mode)) {
        return TT_OK;
    }
    return TT_FAIL_ERRNO(err, cause, "mkdir %s", path);
}

int tt_dir_create(const char *path, unsigned mode, struct tt_err *err)
{
    TT_AUTO_FREE char *partial = tt_xstrdup(path);
    for (char *c = partial; *c; c++) {
        if (*c != '/' || c == partial) {
            continue;
        }
        *c = '\0';
        int r = create_one_dir(partial, mode, err);
        *c = '/';
        if (r != TT_OK) {
            return r;
        }
    }
    return create_one_dir(path, mode, err);
}

int tt_dir_sync(const char *path, struct tt_err *err)
{
    int fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0) {
        return TT_FAIL_ERRNO(err, errno, "open directory %s", path);
    }
    int r = fsync(fd) == 0 ? TT_OK : TT_FAIL_ERRNO(err, errno, "fsync directory %s", path);
    close_quietly(fd);
    return r;
}

ptrdiff_t tt_file_read_head(int dir, const char *path, char *out, size_t size)
{
    int fd = openat(dir, path, O_RDONLY | O_CLOEXEC);
    ssize_t count = fd >= 0 ? read(fd, out, size - 1) : -1;
    ptrdiff_t result = count < 0 ? -errno : count;
    if (fd >= 0) {
        (void)close(fd); /* read-only */
    }
    out[count > 0 ? count : 0] = '\0';
    return result;
}

bool tt_path_exists(const char *path)
{
    struct stat info;
    return lstat(path, &info) == 0;
}
