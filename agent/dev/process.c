/* The supervisor has no event loop: it blocks its signals and waits for them with sigtimedwait. */
#include "agent/dev/process.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <sched.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/clock.h"

enum {
    ARGUMENTS_MAX = 64,
    OUTPUT_MAX = 2048,
    POLL_MS = 10,
    STOP_TIMEOUT_MS = 15000,
    COMMAND_TIMEOUT_MS = 60000,
    EXIT_NOT_RUN = 127,
};

static sigset_t handled_signals(void)
{
    sigset_t set;
    struct sigaction hangup;
    (void)sigemptyset(&set);
    (void)sigaddset(&set, SIGCHLD);
    (void)sigaddset(&set, SIGINT);
    (void)sigaddset(&set, SIGTERM);
    if (sigaction(SIGHUP, NULL, &hangup) == 0 && hangup.sa_handler != SIG_IGN) { /* nohup */
        (void)sigaddset(&set, SIGHUP);
    }
    return set;
}

void dev_signals_block(void)
{
    sigset_t set = handled_signals();
    (void)sigaddset(&set, SIGPIPE); /* a closed standard output must not prevent the cleanup */
    (void)signal(SIGCHLD, SIG_DFL);
    (void)sigprocmask(SIG_BLOCK, &set, NULL);
}

int dev_wait(unsigned timeout_ms)
{
    const sigset_t set = handled_signals();
    const struct timespec timeout = {timeout_ms / 1000, (long)(timeout_ms % 1000) * 1000000};
    int number = sigtimedwait(&set, NULL, &timeout);
    return number < 0 || number == SIGCHLD ? TT_OK : TT_ECANCELED;
}

static int open_namespace(pid_t pid, const char *type)
{
    char path[64];
    (void)snprintf(path, sizeof path, "/proc/%d/ns/%s", (int)pid, type);
    return open(path, O_RDONLY | O_CLOEXEC);
}

pid_t dev_fork_in(pid_t init)
{
    int own = open("/proc/self/ns/pid", O_RDONLY | O_CLOEXEC);
    int target = init != 0 ? open_namespace(init, "pid") : -1;
    bool entered = (init != 0 ? setns(target, CLONE_NEWPID) : unshare(CLONE_NEWPID)) == 0;
    pid_t pid = entered ? fork() : -1;
    int error = errno;
    if (entered && pid != 0 && setns(own, CLONE_NEWPID) != 0) {
        error = errno; /* later children start in the namespace, and end with it */
    }
    (void)close(own); /* both were only read */
    if (target >= 0) {
        (void)close(target);
    }
    errno = error;
    return pid;
}

/* Replaces a forked child with `argv`. `fds` become its standard input, output and error. */
static _Noreturn void execute(const char *const *argv, const int fds[3], pid_t init)
{
    char *copy[ARGUMENTS_MAX] = {NULL};
    sigset_t none;
    for (size_t i = 0; argv[i] != NULL; i++) {
        TT_ASSERT(i + 1 < ARGUMENTS_MAX);
        copy[i] = tt_xstrdup(argv[i]);
    }
    for (int i = 0; i < 3; i++) {
        (void)dup2(fds[i], i); /* cannot fail for open descriptors */
    }
    (void)setsid();
    (void)prctl(PR_SET_PDEATHSIG, SIGKILL);
    (void)unsetenv("NOTIFY_SOCKET"); /* the supervisor reports readiness */
    (void)sigemptyset(&none);
    (void)sigprocmask(SIG_SETMASK, &none, NULL);
    if (copy[0] != NULL && (init == 0 || setns(open_namespace(init, "mnt"), CLONE_NEWNS) == 0)) {
        (void)execvp(copy[0], copy);
    }
    perror(argv[0]);
    _exit(EXIT_NOT_RUN);
}

/* Returns the end of a file, without surrounding whitespace. */
static const char *read_tail(const struct dev_state *state, int fd)
{
    char text[OUTPUT_MAX];
    off_t end = lseek(fd, 0, SEEK_END);
    ssize_t size = pread(fd, text, sizeof text, end > OUTPUT_MAX ? end - OUTPUT_MAX : 0);
    struct tt_str tail = tt_str_trim(tt_str(text, size > 0 ? (size_t)size : 0));
    return dev_format(state, "%.*s", TT_STR_ARG(tail));
}

static const char *last_line(const struct dev_state *state, int fd)
{
    const char *tail = read_tail(state, fd);
    const char *newline = strrchr(tail, '\n');
    return newline != NULL ? newline + 1 : tail;
}

static const char *log_path(const struct dev_state *state, const struct dev_process *process)
{
    return dev_format(state, "%s/logs/%s.log", state->dir, process->name);
}

int dev_process_start(const struct dev_state *state, struct dev_process *process, pid_t init,
                      const char *const *argv, struct tt_err *err)
{
    const char *path = log_path(state, process);
    (void)rename(path, dev_format(state, "%s.1", path)); /* absent at the first start */
    int log = open(path, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
    if (log < 0) {
        return TT_FAIL_ERRNO(err, errno, "create %s", path);
    }
    pid_t pid = init != 0 ? dev_fork_in(init) : fork();
    if (pid == 0) {
        execute(argv, (const int[]){open("/dev/null", O_RDONLY | O_CLOEXEC), log, log}, init);
    }
    int r = pid < 0 ? TT_FAIL_ERRNO(err, errno, "start the %s process", process->name) : TT_OK;
    (void)close(log); /* only the child writes */
    process->pid = pid > 0 ? pid : 0;
    return r;
}

int dev_process_check(const struct dev_state *state, struct dev_process *process,
                      struct tt_err *err)
{
    int status = 0;
    if (process->pid == 0 || waitpid(process->pid, &status, WNOHANG) == 0) {
        return TT_OK;
    }
    process->pid = 0;
    if (WIFSIGNALED(status)) {
        return TT_FAIL(err, TT_EUNAVAILABLE, "the %s process was killed by signal %d",
                       process->name, WTERMSIG(status));
    }
    int log = open(log_path(state, process), O_RDONLY | O_CLOEXEC);
    int r = TT_FAIL(err, TT_EUNAVAILABLE, "the %s process exited (see %s): %s", process->name,
                    log_path(state, process), last_line(state, log));
    (void)close(log); /* only read */
    return r;
}

void dev_process_stop(struct dev_process *process)
{
    if (process->pid == 0) {
        return;
    }
    (void)kill(process->pid, SIGTERM); /* it may have exited */
    for (int ms = 0; waitpid(process->pid, NULL, WNOHANG) == 0; ms += POLL_MS) {
        if (ms == STOP_TIMEOUT_MS) {
            (void)kill(process->pid, SIGKILL);
        }
        (void)poll(NULL, 0, POLL_MS);
    }
    process->pid = 0;
}

/* Runs `argv` with `fds` as its standard streams, and waits for it. */
static int run_to_end(const struct dev_state *state, const char *const *argv, const int fds[3],
                      struct tt_err *err)
{
    uint64_t deadline_ms = tt_clock_ms(tt_clock_real()) + COMMAND_TIMEOUT_MS;
    int status = 0;
    pid_t pid = fork();
    if (pid == 0) {
        execute(argv, fds, 0);
    }
    if (pid < 0) {
        return TT_FAIL_ERRNO(err, errno, "run %s", argv[0]);
    }
    while (waitpid(pid, &status, WNOHANG) == 0) {
        int r = dev_wait(POLL_MS);
        if (r != TT_OK || tt_clock_ms(tt_clock_real()) > deadline_ms) {
            (void)kill(pid, SIGKILL);
            (void)waitpid(pid, NULL, 0);
            return r != TT_OK ? r : TT_FAIL(err, TT_ETIMEOUT, "%s did not finish", argv[0]);
        }
    }
    if (status != 0) {
        bool is_missing = WIFEXITED(status) && WEXITSTATUS(status) == EXIT_NOT_RUN;
        return TT_FAIL(err, is_missing ? TT_ENOTFOUND : TT_EUNAVAILABLE, "%s",
                       read_tail(state, fds[2]));
    }
    return TT_OK;
}

int dev_command(const struct dev_state *state, const char *const *argv, const char *input,
                const char **ret_output, struct tt_err *err)
{
    const struct tt_str text = tt_str_c(input != NULL ? input : "");
    int fds[3];
    for (size_t i = 0; i < 3; i++) {
        fds[i] = memfd_create("stdio", MFD_CLOEXEC);
    }
    bool is_open = fds[2] >= 0 && pwrite(fds[0], text.ptr, text.len, 0) == (ssize_t)text.len;
    int r = is_open ? run_to_end(state, argv, fds, err)
                    : TT_FAIL_ERRNO(err, errno, "create the standard streams of %s", argv[0]);
    if (r == TT_OK && ret_output != NULL) {
        *ret_output = read_tail(state, fds[1]);
    }
    for (size_t i = 0; i < 3; i++) {
        (void)close(fds[i]); /* in memory */
    }
    return r;
}

int dev_tuttictl(const struct dev_state *state, const char *const *arguments, const char *input,
                 const char **ret_output, struct tt_err *err)
{
    const char *argv[ARGUMENTS_MAX] = {dev_format(state, "%s/tuttictl", state->programs),
                                       "--kubeconfig", dev_path(state, "admin.kubeconfig")};
    for (size_t i = 0; arguments[i] != NULL; i++) {
        TT_ASSERT(i + 4 < ARGUMENTS_MAX);
        argv[i + 3] = arguments[i];
    }
    return dev_command(state, argv, input, ret_output, err);
}

bool dev_has_program(const struct dev_state *state, const char *name)
{
    struct tt_str rest = tt_str_c(getenv("PATH"));
    struct tt_str dir;
    while (tt_str_cut(&rest, ':', &dir)) {
        if (access(dev_format(state, "%.*s/%s", TT_STR_ARG(dir), name), X_OK) == 0) {
            return true;
        }
    }
    return false;
}
