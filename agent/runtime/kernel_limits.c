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

/* Writes a sysctl, unless the kernel lacks it. */
static int write_sysctl(const char *root, const char *name, const char *value, struct tt_err *err)
{
    TT_AUTO_FREE char *path = tt_xasprintf("%s/%s", root, name);
    int fd = open(path, O_WRONLY | O_TRUNC | O_CLOEXEC);
    bool has_failed = fd < 0 ? errno != ENOENT : dprintf(fd, "%s", value) < 0;
    int r = has_failed ? TT_FAIL_ERRNO(err, errno, "write %s", path) : TT_OK;
    if (fd >= 0) {
        (void)close(fd); /* the write has taken effect */
    }
    return r;
}

int kernel_limits_raise(const char *root, bool is_unified, struct tt_err *err)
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
    /* Only cgroup v2 charges socket buffers. The three thresholds are in pages. */
    int first =
        is_unified ? write_sysctl(root, "net/ipv4/udp_mem", "2147483647 2147483647 2147483647", err)
                   : TT_OK;
    for (size_t i = 0; i < sizeof sysctls / sizeof sysctls[0]; i++) {
        TT_AUTO_FREE char *value = tt_xasprintf("%ld", sysctls[i].value);
        int r = write_sysctl(root, sysctls[i].name, value, first == TT_OK ? err : NULL);
        first = first == TT_OK ? r : first;
    }
    return first;
}

/* Stores the credentials of the process that listens on the Unix socket `path` in `out`. */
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

int kernel_limits_raise_runtime(const char *socket_path, struct tt_err *err)
{
    const struct rlimit unlimited = {RLIM_INFINITY, RLIM_INFINITY};
    struct ucred runtime = {0};
    int r = find_listener(socket_path, &runtime, err);
    if (r != TT_OK) {
        return r;
    }
    if (runtime.pid <= 1) { /* another PID namespace, or socket activation */
        return TT_FAIL(err, TT_ENOTFOUND, "identify the process that listens on %s", socket_path);
    }
    return prlimit(runtime.pid, RLIMIT_MSGQUEUE, &unlimited, NULL) == 0
               ? TT_OK
               : TT_FAIL_ERRNO(err, errno, "set RLIMIT_MSGQUEUE of process %d", runtime.pid);
}
