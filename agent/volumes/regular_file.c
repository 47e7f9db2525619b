/* Reopening through /proc yields the checked inode, even if its name has been replaced. */
#include "agent/volumes/regular_file.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

int regular_file_open(int directory, const char *path, int flags, unsigned mode)
{
    if ((flags & O_CREAT) != 0) {
        int fd = openat(directory, path, flags | O_EXCL | O_NONBLOCK | O_CLOEXEC, mode);
        if (fd >= 0 || errno != EEXIST) {
            return fd;
        }
    }
    return regular_file_reopen(openat(directory, path, O_PATH | O_NOFOLLOW | O_CLOEXEC), flags);
}

int regular_file_reopen(int path_fd, int flags)
{
    char link[32];
    struct stat st;
    if (path_fd < 0) {
        return -1;
    }
    (void)snprintf(link, sizeof link, "/proc/self/fd/%d", path_fd);
    int fd = -1, failed = EINVAL;
    if (fstat(path_fd, &st) == 0 && S_ISREG(st.st_mode)) {
        fd = open(link, (flags & ~O_CREAT) | O_NONBLOCK | O_CLOEXEC);
        failed = errno;
    }
    (void)close(path_fd); /* O_PATH only */
    errno = failed;
    return fd;
}
