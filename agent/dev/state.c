/* The lock file carries two locks. The POSIX lock belongs to the supervisor alone, and identifies
 * it to a second instance. The flock is inherited by the node's init process, so that a new
 * instance waits until the node of a killed one has been cleaned up. */
#include "agent/dev/state.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/file.h"
#include "lib/tls/stream.h"

#define SHELL_SAFE "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789/._-+:@"

enum {
    ARENA_MAX = 64 << 20,
    TEXT_MAX = 1 << 20,
    PORT_DEFAULT = 6443,
    PORT_STEP = 10,
    PORT_TRIES = 100,
    LOCK_POLL_MS = 20,
    LOCK_TRIES = 1500,
};

const char *dev_format(const struct dev_state *state, const char *fmt, ...)
{
    TT_AUTO_BUF struct tt_buf text;
    va_list args;
    tt_buf_init(&text, TEXT_MAX);
    va_start(args, fmt);
    tt_buf_vprintf(&text, fmt, args);
    va_end(args);
    const char *copy = tt_arena_printf(state->arena, "%.*s", TT_STR_ARG(tt_buf_view(&text)));
    TT_ASSERT(copy != NULL); /* a few hundred paths */
    return copy;
}

const char *dev_path(const struct dev_state *state, const char *name)
{
    return dev_format(state, "%s/%s", state->dir, name);
}

const char *dev_address(const struct dev_state *state, const char *host, enum dev_port port)
{
    return dev_format(state, "%s:%u", host, state->port + port);
}

const char *dev_quote(const struct dev_state *state, const char *word)
{
    /* check_dir has rejected paths that contain quotes. */
    return word[strspn(word, SHELL_SAFE)] == '\0' ? word : dev_format(state, "'%s'", word);
}

uid_t dev_invoking_user(void)
{
    uint64_t id = 0;
    bool has_sudo = geteuid() == 0 && tt_str_to_u64(tt_str_c(getenv("SUDO_UID")), &id);
    return has_sudo ? (uid_t)id : geteuid();
}

/* Returns the default data directory, or NULL if the user has no home directory. */
static const char *default_dir(const struct dev_state *state)
{
    const char *xdg = getenv("XDG_STATE_HOME");
    const char *home = getenv("HOME");
    if (geteuid() == 0) {
        return "/var/lib/tutti-dev";
    }
    if (xdg != NULL && xdg[0] == '/') {
        return dev_format(state, "%s/tutti/dev", xdg);
    }
    return home != NULL && home[0] == '/' ? dev_format(state, "%s/.local/state/tutti/dev", home)
                                          : NULL;
}

/* Rejects a directory in which another user could plant a CA or a CNI plugin. */
static int check_dir(const char *dir, struct tt_err *err)
{
    struct stat st;
    if (strpbrk(dir, "'\"\\\n,:") != NULL) { /* configuration files and overlayfs options */
        return TT_FAIL(err, TT_EBADREQUEST,
                       "the path must not contain quotes, backslashes, commas or colons");
    }
    if (stat(dir, &st) != 0) {
        return TT_FAIL_ERRNO(err, errno, "stat");
    }
    if ((st.st_uid != geteuid() && st.st_uid != dev_invoking_user()) ||
        (st.st_mode & S_IWOTH) != 0) {
        return TT_FAIL(err, TT_EFORBIDDEN, "another user owns it or can write to it");
    }
    return TT_OK;
}

static int create_dirs(struct dev_state *state, const char *dir, struct tt_err *err)
{
    char resolved[PATH_MAX];
    (void)umask(022); /* the user who ran sudo must reach the kubeconfig */
    int r = tt_dir_create(dir, 0755, err);
    if (r != TT_OK) {
        return r;
    }
    if (realpath(dir, resolved) == NULL) {
        return TT_FAIL_ERRNO(err, errno, "resolve the path");
    }
    state->dir = dev_format(state, "%s", resolved);
    r = check_dir(state->dir, err);
    if (r != TT_OK) {
        return r;
    }
    state->lock_fd = open(dev_path(state, "lock"), O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    if (state->lock_fd < 0) {
        return TT_FAIL_ERRNO(err, errno, "open %s", dev_path(state, "lock"));
    }
    return tt_dir_create(dev_path(state, "logs"), 0700, err);
}

static int lock(const struct dev_state *state, struct tt_err *err)
{
    struct flock whole = {.l_type = F_WRLCK, .l_whence = SEEK_SET};
    if (fcntl(state->lock_fd, F_SETLK, &whole) != 0) {
        (void)fcntl(state->lock_fd, F_GETLK, &whole); /* only for the message */
        return TT_FAIL(err, TT_ECONFLICT,
                       "a cluster is already running in %s (process %d); use it with "
                       "KUBECONFIG=%s, stop it, or select another directory with --data-dir",
                       state->dir, (int)whole.l_pid, dev_path(state, "admin.kubeconfig"));
    }
    for (int i = 0; i < LOCK_TRIES; i++) {
        if (flock(state->lock_fd, LOCK_EX | LOCK_NB) == 0) {
            return TT_OK;
        }
        (void)poll(NULL, 0, LOCK_POLL_MS);
    }
    return TT_FAIL(err, TT_ETIMEOUT, "the previous cluster in %s is still stopping; try again",
                   state->dir);
}

int dev_state_open(struct dev_state *state, const char *dir, struct tt_err *err)
{
    char self[PATH_MAX];
    *state = (struct dev_state){.arena = tt_arena_new(16 << 10, ARENA_MAX), .lock_fd = -1};
    ssize_t size = readlink("/proc/self/exe", self, sizeof self);
    const char *slash = size > 0 ? memrchr(self, '/', (size_t)size) : NULL;
    if (slash == NULL) {
        return TT_FAIL_ERRNO(err, errno, "find the directory of this executable");
    }
    state->programs = dev_format(state, "%.*s", (int)(slash - self), self);
    dir = dir != NULL ? dir : default_dir(state);
    if (dir == NULL) {
        return TT_FAIL(err, TT_EBADREQUEST, "$HOME is not set; select a directory with --data-dir");
    }
    int r = create_dirs(state, dir, err);
    if (r != TT_OK) {
        return TT_WRAP(err, r, "cannot use the data directory %s (select another with --data-dir)",
                       dir);
    }
    return lock(state, err);
}

void dev_state_close(struct dev_state *state)
{
    if (state->lock_fd >= 0) {
        (void)close(state->lock_fd); /* nothing was written */
    }
    tt_arena_free(state->arena);
}

static int check_ports(unsigned first, struct tt_err *err)
{
    int r = TT_OK;
    for (unsigned i = 0; r == TT_OK && i < DEV_PORT_COUNT; i++) {
        r = tt_tls_port_check(DEV_LOOPBACK, (uint16_t)(first + i), err);
    }
    return r;
}

int dev_state_select_ports(struct dev_state *state, unsigned port, struct tt_err *err)
{
    state->port = port != 0 ? port : PORT_DEFAULT;
    for (int i = 0; port == 0 && i < PORT_TRIES && check_ports(state->port, NULL) != TT_OK; i++) {
        state->port += PORT_STEP;
    }
    int r = check_ports(state->port, err);
    if (r != TT_OK) {
        return TT_WRAP(err, r, "the cluster needs ports %u to %u (select others with --port)",
                       state->port, state->port + DEV_PORT_COUNT - 1);
    }
    return TT_OK;
}
