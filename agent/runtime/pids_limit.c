/* Reads and writes cgroup files. The limits are written before every sandbox and container, so they
 * follow the kernel's settings and return after a cgroup was removed. */
#include "agent/runtime/pids_limit.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/share.h"

#define MOUNT "/sys/fs/cgroup"
#define PODS  "/k8s.io"

enum {
    PATH_SIZE = 320,
    RESERVED_PERCENT = 20, /* of the node's process IDs, for processes outside pods */
};

/* Returns the start of a file, stored in `text`, or "" if it cannot be read. */
static struct tt_str read_text(const char *path, char *text, size_t text_size)
{
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0) {
        return TT_STR("");
    }
    ssize_t size = read(fd, text, text_size);
    (void)close(fd); /* read-only */
    return tt_str(text, size > 0 ? (size_t)size : 0);
}

static uint64_t read_number(const char *path, uint64_t fallback)
{
    char text[32];
    uint64_t number = 0;
    bool is_number = tt_str_to_u64(tt_str_trim(read_text(path, text, sizeof text)), &number);
    return is_number ? number : fallback;
}

static int write_text(const char *dir, const char *file, const char *text, struct tt_err *err)
{
    char path[2 * PATH_SIZE];
    (void)snprintf(path, sizeof path, "%s/%s", dir, file);
    int fd = open(path, O_WRONLY | O_CLOEXEC);
    if (fd < 0) {
        return TT_FAIL_ERRNO(err, errno, "open %s", path);
    }
    int r = write(fd, text, strlen(text)) < 0 ? TT_FAIL_ERRNO(err, errno, "write %s", path) : TT_OK;
    (void)close(fd); /* cgroup writes are synchronous */
    return r;
}

static int write_number(const char *dir, const char *file, uint64_t number, struct tt_err *err)
{
    char text[32];
    (void)snprintf(text, sizeof text, "%" PRIu64, number);
    return write_text(dir, file, text, err);
}

bool pids_limit_is_unified(void)
{
    char text[512];
    return tt_str_find_str(read_text(MOUNT "/cgroup.controllers", text, sizeof text),
                           TT_STR("pids")) >= 0;
}

void pids_limit_cgroup(const char *ns, char out[PIDS_CGROUP_SIZE])
{
    /* The prefix avoids the names of control files, such as "tasks". */
    (void)snprintf(out, PIDS_CGROUP_SIZE, PODS "/ns-%s", ns);
}

static int create_limited(bool is_unified, const char *parent, const char *dir, uint64_t limit,
                          struct tt_err *err)
{
    int r = is_unified ? write_text(parent, "cgroup.subtree_control", "+pids", err) : TT_OK;
    if (r != TT_OK) {
        return r;
    }
    if (mkdir(dir, 0755) != 0 && errno != EEXIST) {
        return TT_FAIL_ERRNO(err, errno, "create %s", dir);
    }
    return write_number(dir, "pids.max", limit, err);
}

int pids_limit_prepare(bool is_unified, const char *cgroup, struct tt_err *err)
{
    const char *root = is_unified ? MOUNT : MOUNT "/pids";
    char pods[PATH_SIZE], own[PATH_SIZE];
    (void)snprintf(pods, sizeof pods, "%s" PODS, root);
    (void)snprintf(own, sizeof own, "%s%s", root, cgroup);
    const uint64_t fallback = 32768; /* the kernel's default pid_max */
    uint64_t ids = read_number("/proc/sys/kernel/pid_max", fallback);
    uint64_t threads = read_number("/proc/sys/kernel/threads-max", fallback);
    uint64_t total = (ids < threads ? ids : threads) * (100 - RESERVED_PERCENT) / 100;
    int r = create_limited(is_unified, root, pods, total, err);
    if (r != TT_OK) {
        return r;
    }
    return create_limited(is_unified, pods, own, total * TT_SHARE_FACTOR / (TT_SHARE_FACTOR + 1),
                          err);
}

int pids_limit_write_v1(const char *cgroup, const char *container_id, const char *limit,
                        struct tt_err *err)
{
    char dir[PATH_SIZE];
    (void)snprintf(dir, sizeof dir, MOUNT "/pids%s/%s", cgroup, container_id);
    return write_text(dir, "pids.max", limit, err);
}
