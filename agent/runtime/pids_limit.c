/* Reads and writes the files of the pids controller below /sys/fs/cgroup. */
#include "agent/runtime/pids_limit.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

bool pids_limit_is_unified(void)
{
    char text[512];
    int fd = open("/sys/fs/cgroup/cgroup.controllers", O_RDONLY | O_CLOEXEC);
    if (fd < 0) {
        return false;
    }
    ssize_t size = read(fd, text, sizeof text);
    (void)close(fd); /* read-only */
    return size > 0 && tt_str_find_str(tt_str(text, (size_t)size), TT_STR("pids")) >= 0;
}

int pids_limit_write_v1(const char *container_id, const char *limit, struct tt_err *err)
{
    char path[256];
    (void)snprintf(path, sizeof path, "/sys/fs/cgroup/pids/k8s.io/%s/pids.max", container_id);
    int fd = open(path, O_WRONLY | O_CLOEXEC);
    if (fd < 0) {
        return TT_FAIL_ERRNO(err, errno, "open %s", path);
    }
    int r =
        write(fd, limit, strlen(limit)) < 0 ? TT_FAIL_ERRNO(err, errno, "write %s", path) : TT_OK;
    (void)close(fd); /* cgroup writes are synchronous */
    return r;
}
