/* For the rlimits below, the kernel compares the total of a user ID with the limit of the calling
 * process. A lower limit for containers would therefore not protect them from each other. */
#include "agent/runtime/kernel_limits.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/mem.h"

static int raise_sysctls(struct tt_err *err)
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

static int find_listener(const char *path, struct ucred *out, struct tt_err *err)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    socklen_t size = sizeof *out;
    (void)snprintf(address.sun_path, sizeof address.sun_path, "%s", path);
    int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (fd < 0) {
        return TT_FAIL_ERRNO(err, errno, "create a socket");
    }
    bool is_found = connect(fd, (const struct sockaddr *)&address, sizeof address) == 0 &&
                    getsockopt(fd, SOL_SOCKET, SO_PEERCRED, out, &size) == 0;
    int r = is_found ? TT_OK : TT_FAIL_ERRNO(err, errno, "connect to %s", path);
    (void)close(fd); /* nothing was sent */
    return r;
}

static int raise_rlimits(const char *socket_path, struct tt_err *err)
{
    const struct rlimit unlimited = {RLIM_INFINITY, RLIM_INFINITY};
    struct ucred runtime = {0};
    int r = find_listener(socket_path, &runtime, err);
    if (r != TT_OK) {
        return r;
    }
    if (runtime.pid <= 1) { /* another PID namespace, or socket activation */
        return TT_FAIL(err, TT_ENOTFOUND, "cannot identify the process behind %s", socket_path);
    }
    bool is_raised = prlimit(runtime.pid, RLIMIT_SIGPENDING, &unlimited, NULL) == 0 &&
                     prlimit(runtime.pid, RLIMIT_MSGQUEUE, &unlimited, NULL) == 0 &&
                     prlimit(runtime.pid, RLIMIT_MEMLOCK, &unlimited, NULL) == 0;
    return is_raised ? TT_OK : TT_FAIL_ERRNO(err, errno, "set the container runtime's rlimits");
}

int kernel_limits_raise(const char *socket_path, struct tt_err *err)
{
    int sysctls = raise_sysctls(err);
    int rlimits = raise_rlimits(socket_path, sysctls == TT_OK ? err : NULL);
    return sysctls != TT_OK ? sysctls : rlimits;
}
