/* Writes the settings before every sandbox and container, and around every resize. Cgroup v1 has
 * one hierarchy per controller; the runtime creates the pod's cgroup in those without settings. */
#include "agent/runtime/pod_cgroup.h"

#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <inttypes.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "agent/runtime/pids_limit.h"
#include "base/file.h"

enum {
    PATH_SIZE = 512,
    TEXT_SIZE = 48,
    FREEZE_POLLS = 200,
    FREEZE_POLL_US = 5000,
    SHARES_MIN = 2,
    SHARES_MAX = 262144,
    WEIGHT_MAX = 10000,
    QUOTA_US_PER_MILLI = 100, /* with the default period of 100 ms */
    QUOTA_US_MIN = 1000,
    CPU_MILLI_MAX = 10000000, /* larger limits are not enforced */
};

void pod_cgroup_path(const struct pod *pod, char out[POD_CGROUP_SIZE])
{
    char parent[PIDS_CGROUP_SIZE];
    pids_limit_cgroup(pod->namespace, parent);
    (void)snprintf(out, POD_CGROUP_SIZE, "%s/pod-%.64s", parent, pod->uid);
}

static int write_file(const char *dir, const char *file, const char *text, struct tt_err *err)
{
    TT_AUTO_FREE char *path = tt_xasprintf("%s/%s", dir, file);
    int fd = open(path, O_WRONLY | O_TRUNC | O_CLOEXEC);
    if (fd < 0) {
        return TT_FAIL_ERRNO(err, errno, "open %s", path);
    }
    int r = write(fd, text, strlen(text)) < 0 ? TT_FAIL_ERRNO(err, errno, "write %s", path) : TT_OK;
    (void)close(fd); /* cgroup writes are synchronous */
    return r;
}

/* Writes a number to a control file; 0 means unlimited. */
static int write_limit(bool is_unified, const char *dir, const char *file, int64_t number,
                       struct tt_err *err)
{
    char text[TEXT_SIZE];
    (void)snprintf(text, sizeof text, "%" PRId64, number);
    return write_file(dir, file, number > 0 ? text : is_unified ? "max" : "-1", err);
}

/* Creates the pod's cgroup and its ancestors with `controller`, and stores its path in `dir`. A
 * failure shows when a control file is written. */
static void create(const char *mount, bool is_unified, const char *controller,
                   const struct pod *pod, char dir[PATH_SIZE])
{
    char cgroup[POD_CGROUP_SIZE], enable[TEXT_SIZE];
    pod_cgroup_path(pod, cgroup);
    (void)snprintf(enable, sizeof enable, "+%s", controller);
    (void)snprintf(dir, PATH_SIZE, "%s%s%s", mount, is_unified ? "" : "/",
                   is_unified ? "" : controller);
    struct tt_str rest = tt_str_c(cgroup + 1), name;
    while (rest.len > 0 && tt_str_cut(&rest, '/', &name)) {
        size_t size = strlen(dir);
        if (is_unified) {
            (void)write_file(dir, "cgroup.subtree_control", enable, NULL);
        }
        (void)snprintf(dir + size, PATH_SIZE - size, "/%.*s", TT_STR_ARG(name));
        (void)mkdir(dir, 0755);
    }
}

/* Writes the CPU weight that corresponds to a request of `milli` millicores. */
static int write_weight(bool is_unified, const char *dir, int64_t milli, struct tt_err *err)
{
    int64_t shares = milli < SHARES_MAX ? milli * 1024 / 1000 : SHARES_MAX;
    shares = shares < SHARES_MIN ? SHARES_MIN : shares > SHARES_MAX ? SHARES_MAX : shares;
    int64_t weight = 1 + (shares - SHARES_MIN) * (WEIGHT_MAX - 1) / (SHARES_MAX - SHARES_MIN);
    return is_unified ? write_limit(true, dir, "cpu.weight", weight, err)
                      : write_limit(false, dir, "cpu.shares", shares, err);
}

static int apply_cpu(bool is_unified, const char *dir, const struct pod *pod, struct tt_err *err)
{
    int64_t limit = pod_limit(pod, TT_CPU);
    int64_t quota = limit < CPU_MILLI_MAX ? limit * QUOTA_US_PER_MILLI : 0;
    /* Cgroup v1 rejects a quota below a container's. The resize of that container sets it. */
    (void)write_limit(is_unified, dir, is_unified ? "cpu.max" : "cpu.cfs_quota_us",
                      quota > 0 && quota < QUOTA_US_MIN ? QUOTA_US_MIN : quota, NULL);
    return write_weight(is_unified, dir, pod_requests(pod).cpu_milli, err);
}

int pod_cgroup_apply(const char *mount, bool is_unified, const struct pod *pod, struct tt_err *err)
{
    char dir[PATH_SIZE];
    create(mount, is_unified, "pids", pod, dir);
    create(mount, is_unified, "cpu", pod, dir);
    int cpu = apply_cpu(is_unified, dir, pod, err);
    create(mount, is_unified, "memory", pod, dir);
    int r = write_limit(is_unified, dir, is_unified ? "memory.max" : "memory.limit_in_bytes",
                        pod_limit(pod, TT_MEMORY), cpu == TT_OK ? err : NULL);
    return cpu != TT_OK ? cpu : r;
}

int pod_cgroup_set_namespace_weight(const char *mount, bool is_unified, const char *cgroup,
                                    int64_t cpu_milli, struct tt_err *err)
{
    TT_AUTO_FREE char *dir = tt_xasprintf("%s%s%s", mount, is_unified ? "" : "/cpu", cgroup);
    return access(dir, F_OK) == 0 ? write_weight(is_unified, dir, cpu_milli, err) : TT_OK;
}

static void thaw(const char *dir)
{
    (void)write_file(dir, "cgroup.freeze", "0", NULL); /* a cgroup has one of the two files */
    (void)write_file(dir, "freezer.state", "THAWED", NULL);
}

void pod_cgroup_freeze(const char *mount, const struct pod *pod, bool is_frozen)
{
    char cgroup[POD_CGROUP_SIZE];
    pod_cgroup_path(pod, cgroup);
    TT_AUTO_FREE char *v1 = tt_xasprintf("%s/freezer%s", mount, cgroup);
    TT_AUTO_FREE char *v2 = tt_xasprintf("%s%s", mount, cgroup);
    bool is_unified = !tt_path_exists(v1);
    const char *dir = is_unified ? v2 : v1;
    TT_AUTO_FREE char *state =
        tt_xasprintf("%s/%s", dir, is_unified ? "cgroup.events" : "freezer.state");
    if (!is_frozen) {
        thaw(dir);
        return;
    }
    int r = write_file(dir, is_unified ? "cgroup.freeze" : "freezer.state",
                       is_unified ? "1" : "FROZEN", NULL);
    for (int i = 0; r == TT_OK && i < FREEZE_POLLS; i++) {
        TT_AUTO_BUF struct tt_buf text = {.ptr = NULL};
        r = tt_file_read(state, PATH_SIZE, &text, NULL);
        if (r != TT_OK || text.len == 0 || strstr(text.ptr, is_unified ? "frozen 1" : "FROZEN")) {
            return;
        }
        (void)usleep(FREEZE_POLL_US);
    }
}

void pod_cgroup_thaw_all(const char *mount)
{
    glob_t found = {0};
    TT_AUTO_FREE char *pattern = tt_xasprintf("%s{,/freezer}/k8s.io/ns-*/pod-*", mount);
    (void)glob(pattern, GLOB_BRACE | GLOB_NOSORT, NULL, &found); /* no match is fine */
    for (size_t i = 0; i < found.gl_pathc; i++) {
        thaw(found.gl_pathv[i]);
    }
    globfree(&found);
}

/* Removes `cgroup` from every v1 hierarchy in which it is empty. */
static void remove_v1(const char *mount, const char *cgroup)
{
    glob_t found = {0};
    TT_AUTO_FREE char *pattern = tt_xasprintf("%s/*%s", mount, cgroup);
    (void)glob(pattern, GLOB_NOSORT, NULL, &found); /* no match is fine */
    for (size_t i = 0; i < found.gl_pathc; i++) {
        (void)rmdir(found.gl_pathv[i]);
    }
    globfree(&found);
}

void pod_cgroup_remove(const char *mount, const char *uid)
{
    glob_t found = {0};
    TT_AUTO_FREE char *pattern = tt_xasprintf("%s{,/pids}/k8s.io/ns-*/pod-%s", mount, uid);
    (void)glob(pattern, GLOB_BRACE | GLOB_NOSORT, NULL, &found); /* no match is fine */
    for (size_t i = 0; i < found.gl_pathc; i++) {
        char *path = found.gl_pathv[i];
        const char *cgroup = strstr(path + strlen(mount), "/k8s.io/");
        /* A pod that is starting has its cgroup in this hierarchy first, which protects the
         * namespace's cgroup in the others. */
        for (int level = 0; level < 2 && rmdir(path) == 0; level++) {
            remove_v1(mount, cgroup);
            *strrchr(path, '/') = '\0';
        }
    }
    globfree(&found);
}
