/* Each resource is a POSIX record lock on one byte of an empty file, at the hash of its key. Child
 * processes do not inherit such locks. The process loses them if it closes any descriptor of the
 * file, so each file is opened only once. */
#include "agent/host/locks.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "base/file.h"
#include "base/log.h"
#include "base/mem.h"
#include "lib/tls/stream.h"

/* Not in /run/tutti-agent, which systemd removes when the unit stops. */
#define HOST_FILE    "/run/tutti-agent.lock"
#define NETWORK_FILE "/run/tutti-network.lock"

enum { POLL_MS = 20, STATUS_MAX = 64 << 10, FD_REFUSED = -2 };

struct lock {
    int fd; /* -1 = skipped */
    const char *key;
    const char *resource, *name; /* for the error message */
};

static void log_skipped(const char *name, const char *reason)
{
    TT_LOG(TT_LOG_WARN, "agent", "continuing without a lock against a second agent",
           TT_F_C("name", name), TT_F_C("err", reason));
}

static int open_file(const char *path)
{
    int fd = open(path, O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, S_IRUSR | S_IWUSR);
    if (fd < 0) {
        log_skipped(path, strerror(errno));
    }
    return fd;
}

/* Takes the lock, or stores the ID of the process that holds it in *holder (0 if unknown). */
static int try_lock(const struct lock *lock, pid_t *holder, struct tt_err *err)
{
    struct flock range = {.l_type = F_WRLCK,
                          .l_whence = SEEK_SET,
                          .l_start = (off_t)(tt_str_hash(tt_str_c(lock->key)) >> 2),
                          .l_len = 1};
    if (lock->fd < 0 || fcntl(lock->fd, F_SETLK, &range) == 0) {
        return TT_OK;
    }
    if (errno != EAGAIN && errno != EACCES) {
        log_skipped(lock->name, strerror(errno));
        return TT_OK;
    }
    (void)fcntl(lock->fd, F_GETLK, &range); /* l_pid stays 0 on failure */
    *holder = range.l_pid;
    return TT_FAIL(err, TT_EBUSY, "%s %s is in use by another agent (process %d); stop it first",
                   lock->resource, lock->name, (int)*holder);
}

static bool has_sigkill(const char *status, const char *field)
{
    const char *line = strstr(status, field);
    return line != NULL && (strtoull(line + strlen(field), NULL, 16) >> (SIGKILL - 1) & 1) != 0;
}

/* Returns `code`, or TT_OK if `holder` is exiting. A thread that is blocked in the kernel, for
 * example on a hung file system, keeps the locks and the port of a process that no longer runs. */
static int ignore_if_exiting(int code, pid_t holder, struct tt_err *err)
{
    TT_AUTO_FREE char *path = tt_xasprintf("/proc/%d/status", (int)holder);
    TT_AUTO_BUF struct tt_buf text = {0};
    if (code == TT_OK || tt_file_read(path, STATUS_MAX, &text, NULL) != TT_OK) {
        return code;
    }
    TT_AUTO_FREE char *status = tt_str_xdup(tt_buf_view(&text));
    if (strstr(status, "\nState:\tZ") == NULL && !has_sigkill(status, "\nSigPnd:") &&
        !has_sigkill(status, "\nShdPnd:")) {
        return code;
    }
    log_skipped(path, "the previous agent is blocked while exiting");
    if (err != NULL) {
        tt_err_init(err);
    }
    return TT_OK;
}

/* Returns the socket's path with the symbolic links resolved in the part that exists, because the
 * runtime may not have created its directory yet. The caller frees the result. */
static char *resolve_socket(const char *endpoint)
{
    const struct tt_str scheme = TT_STR("unix://");
    const char *path = endpoint + (tt_str_starts(tt_str_c(endpoint), scheme) ? scheme.len : 0);
    TT_AUTO_FREE char *prefix = tt_xstrdup(path);
    for (char *end = prefix + strlen(prefix); end != NULL; end = strrchr(prefix, '/')) {
        *end = '\0';
        TT_AUTO_FREE char *resolved = realpath(prefix, NULL);
        if (resolved != NULL) {
            return tt_xasprintf("%s%s", resolved, path + (end - prefix));
        }
    }
    return tt_xstrdup(path);
}

static int try_all(const struct locks_config *config, const struct lock *locks, pid_t *holder,
                   struct tt_err *err)
{
    *holder = 0;
    for (const struct lock *lock = locks; lock->key != NULL; lock++) {
        int r = try_lock(lock, holder, err);
        if (r != TT_OK) {
            return r;
        }
    }
    int r = tt_tls_port_check(config->listen_host, config->listen_port, err);
    return r == TT_OK ? r
                      : TT_WRAP(err, r, "--listen %s:%u", config->listen_host, config->listen_port);
}

int locks_acquire(const struct locks_config *config, unsigned wait_ms, struct tt_err *err)
{
    TT_AUTO_FREE char *runtime = resolve_socket(config->runtime_endpoint);
    TT_AUTO_FREE char *root_file = tt_xasprintf("%s/agent.lock", config->root);
    int host_fd = open_file(HOST_FILE);
    /* The first lock covers a read-only data directory, the second one its bind mounts. */
    const struct lock locks[] = {{host_fd, config->root, "--data-dir", config->root},
                                 {open_file(root_file), "", "--data-dir", config->root},
                                 {host_fd, runtime, "--runtime-endpoint", runtime},
                                 {.key = NULL}};
    pid_t holder = 0;
    for (unsigned waited_ms = 0; waited_ms < wait_ms; waited_ms += POLL_MS) {
        if (try_all(config, locks, &holder, NULL) == TT_OK) {
            return TT_OK;
        }
        (void)poll(NULL, 0, POLL_MS);
    }
    int r = try_all(config, locks, &holder, err);
    return ignore_if_exiting(r, holder, err);
}

int locks_acquire_network(int *fd, struct tt_err *err)
{
    struct stat netns;
    if (*fd == FD_REFUSED) {
        return TT_FAIL(
            err, TT_EBUSY,
            "--pod-network tutti is in use by another agent; stop it, and restart this one");
    }
    if (stat("/proc/self/ns/net", &netns) != 0) {
        log_skipped(NETWORK_FILE, strerror(errno));
        return TT_OK;
    }
    TT_AUTO_FREE char *key = tt_xasprintf("%ju", (uintmax_t)netns.st_ino);
    *fd = *fd >= 0 ? *fd : open_file(NETWORK_FILE);
    const struct lock lock = {*fd, key, "--pod-network", "tutti"};
    pid_t holder = 0;
    int r = try_lock(&lock, &holder, err);
    r = ignore_if_exiting(r, holder, err);
    if (r != TT_OK) {
        (void)close(*fd); /* the file is empty */
        *fd = FD_REFUSED;
    }
    return r;
}
