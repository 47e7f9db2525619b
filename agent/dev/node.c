/* The kernel kills the processes of a PID namespace when its init process exits, and frees the
 * mounts with the last process. Cgroups and the network remain to be removed. The init process does
 * that if the supervisor was killed, the supervisor if the init process was, and the next start if
 * both were. */
#include "agent/dev/node.h"

#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <poll.h>
#include <sched.h>
#include <signal.h>
#include <sys/mount.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "agent/dev/containerd.h"
#include "base/file.h"

enum { POLL_MS = 20, GRACE_MS = 3000, CGROUP_TIMEOUT_MS = 5000, IDLE_MS = 60000 };

/* Removes the cgroups of this node's containers. Other runtimes may share their parent. */
static void remove_cgroups(const struct dev_state *state)
{
    glob_t found = {0};
    int waited_ms = 0;
    bool has_own = false;
    (void)glob("/sys/fs/cgroup/{,*/}k8s.io/ns-*/{pod-*/,}*", GLOB_BRACE | GLOB_ONLYDIR, NULL,
               &found); /* no match is fine */
    for (size_t i = 0; i < found.gl_pathc; i++) {
        char *path = found.gl_pathv[i];
        char *slash = strrchr(path, '/');
        if (slash == NULL || !dev_containerd_has(state, slash + 1)) {
            continue;
        }
        /* A cgroup is busy until its killed processes have exited. */
        while (rmdir(path) != 0 && errno == EBUSY && waited_ms < CGROUP_TIMEOUT_MS) {
            (void)poll(NULL, 0, POLL_MS);
            waited_ms += POLL_MS;
        }
        *slash = '\0';
        (void)rmdir(path); /* the pod's cgroup, with its last container */
        has_own = true;
    }
    globfree(&found);
    if (has_own) {
        (void)glob("/sys/fs/cgroup/{,*/}k8s.io{/ns-*,}", GLOB_BRACE, NULL, &found);
        for (size_t i = 0; i < found.gl_pathc; i++) {
            (void)rmdir(found.gl_pathv[i]); /* succeeds only if it is empty */
        }
        globfree(&found);
    }
}

/* Reports whether a container is running, that is, a process with its own mount namespace. */
static bool has_containers(void)
{
    struct stat own, other;
    glob_t found = {0};
    bool any = false;
    (void)glob("/proc/[0-9]*/ns/mnt", 0, NULL, &found);
    for (size_t i = 0; !any && i < found.gl_pathc; i++) {
        any = stat("/proc/self/ns/mnt", &own) == 0 && stat(found.gl_pathv[i], &other) == 0 &&
              own.st_ino != other.st_ino;
    }
    globfree(&found);
    return any;
}

/* Creates the mount namespace, and returns 0 or an errno value. It receives the host's later mounts
 * but propagates none back. The directories are those that containerd shares between instances. */
static int create_mounts(void)
{
    static const char *const dirs[] = {DEV_CONTAINERD_STATE, "/var/lib/cni"};
    if (unshare(CLONE_NEWNS) != 0 || mount(NULL, "/", NULL, MS_REC | MS_SLAVE, NULL) != 0 ||
        mount(NULL, "/", NULL, MS_REC | MS_SHARED, NULL) != 0 ||
        mount("proc", "/proc", "proc", MS_NOSUID | MS_NODEV | MS_NOEXEC, NULL) != 0) {
        return errno;
    }
    for (size_t i = 0; i < sizeof dirs / sizeof dirs[0]; i++) {
        (void)mkdir(dirs[i], 0711); /* mount reports a failure */
        if (mount("tmpfs", dirs[i], "tmpfs", MS_NOSUID | MS_NODEV, "mode=0711") != 0) {
            return errno;
        }
    }
    return 0;
}

/* Runs as process 1 of the namespace. Writes the result of the setup to `result_fd`. */
static _Noreturn void run_init(const struct dev_state *state, struct dev_node *node, int result_fd)
{
    TT_ASSERT(getpid() == 1); /* kill(-1) must not reach the host's processes */
    (void)setsid();
    (void)prctl(PR_SET_PDEATHSIG, SIGTERM);
    int error = create_mounts();
    /* The write fails if the supervisor died before the prctl call. */
    if (write(result_fd, &error, sizeof error) == sizeof error && error == 0) {
        while (dev_wait(IDLE_MS) == TT_OK) {
            while (waitpid(-1, NULL, WNOHANG) > 0) {
            }
        }
        (void)kill(-1, SIGTERM);
        for (int ms = 0; ms < GRACE_MS && has_containers(); ms += POLL_MS) {
            (void)poll(NULL, 0, POLL_MS);
        }
        (void)kill(-1, SIGKILL);
        remove_cgroups(state);
    }
    dev_network_release(&node->network);
    _exit(0);
}

static int start_init(const struct dev_state *state, struct dev_node *node, struct tt_err *err)
{
    int result[2];
    if (pipe2(result, O_CLOEXEC) != 0) {
        return TT_FAIL_ERRNO(err, errno, "create a pipe");
    }
    pid_t pid = dev_fork_in(0);
    int error = pid < 0 ? errno : ECHILD;
    if (pid == 0) {
        (void)close(result[0]);
        run_init(state, node, result[1]);
    }
    node->init = (struct dev_process){.name = "init", .pid = pid > 0 ? pid : 0};
    (void)close(result[1]);
    TT_IGNORE(read(result[0], &error, sizeof error)); /* unchanged if there is no child */
    (void)close(result[0]);
    return error != 0 ? TT_FAIL_ERRNO(err, error, "create PID and mount namespaces") : TT_OK;
}

int dev_node_open(const struct dev_state *state, struct dev_node *node, struct tt_err *err)
{
    if (geteuid() != 0) {
        return TT_FAIL(err, TT_EFORBIDDEN, "a node requires root; run \"tuttid dev\" with sudo");
    }
    int r = dev_containerd_check(state, err);
    if (r != TT_OK) {
        return r;
    }
    if (!tt_path_exists("/sys/fs/cgroup/cgroup.controllers") &&
        !tt_path_exists("/sys/fs/cgroup/memory")) {
        return TT_FAIL(err, TT_EUNAVAILABLE, "no cgroups are mounted at /sys/fs/cgroup");
    }
    r = dev_network_claim(&node->network, err);
    if (r != TT_OK) {
        return r;
    }
    node->is_open = true;
    remove_cgroups(state);
    r = start_init(state, node, err);
    if (r != TT_OK) {
        dev_node_close(state, node);
    }
    return r;
}

void dev_node_close(const struct dev_state *state, struct dev_node *node)
{
    if (node->is_open) {
        dev_process_stop(&node->init);
        remove_cgroups(state);
        dev_network_release(&node->network);
        node->is_open = false;
    }
}
