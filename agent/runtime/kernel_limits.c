#include "agent/runtime/kernel_limits.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <unistd.h>

#include "base/mem.h"

int kernel_limits_raise(struct tt_err *err)
{
    static const struct {
        const char *name;
        long value;
    } sysctls[] = {
        {"fs/inotify/max_user_instances", INT_MAX},
        {"fs/inotify/max_user_watches", INT_MAX},
        {"fs/fanotify/max_user_groups", INT_MAX},
        {"fs/fanotify/max_user_marks", INT_MAX},
        {"fs/epoll/max_user_watches", LONG_MAX},
        {"fs/file-max", LONG_MAX},
        {"fs/pipe-user-pages-soft", 0}, /* unlimited */
    };
    int r = TT_OK;
    for (size_t i = 0; i < sizeof sysctls / sizeof sysctls[0]; i++) {
        TT_AUTO_FREE char *path = tt_xasprintf("/proc/sys/%s", sysctls[i].name);
        int fd = open(path, O_WRONLY | O_TRUNC | O_CLOEXEC);
        bool has_failed = fd < 0 ? errno != ENOENT : dprintf(fd, "%ld", sysctls[i].value) < 0;
        if (has_failed && r == TT_OK) {
            r = TT_FAIL_ERRNO(err, errno, "write %s", path);
        }
        if (fd >= 0) {
            (void)close(fd); /* the write has taken effect */
        }
    }
    return r;
}
