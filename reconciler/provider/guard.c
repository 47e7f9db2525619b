/* Supervises one process group.
 *
 *   RUNNING ──timeout, SIGTERM──▶ ENDING (SIGTERM to the group) ──grace──▶ SIGKILL to the group
 *      │                             │
 *      └──────── leader exited ◀─────┘   SIGKILL the rest of the group, wait
 *                     └─▶ SIGKILL daemons if requested, remove the directory, report
 *
 * The executable has its own process group. Its ID cannot be reused until the guard reaps the
 * leader, so signals always reach the right processes. If the server's end of the report pipe
 * closes, the server has died, and the group is killed immediately. */
#include "reconciler/provider/guard.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <fts.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/file.h"
#include "base/intmath.h"
#include "reconciler/provider/broker.h"
#include "reconciler/provider/sandbox.h"

enum { GRACE_MS = 5000, ARGUMENTS_MIN = 8 };
enum { SPACE_CHECK_MS = 250, ORPHANS_PER_TURN_MAX = 1024 };

struct guard {
    char *dir;                /* working directory, removed on exit */
    uint64_t timeout_ms;      /* until SIGTERM */
    uint64_t cpu_s;           /* 0: no limit */
    uint64_t memory_size;     /* 0: no limit */
    uint64_t file_size;       /* 0: no limit */
    uint64_t nice;            /* added to the program's nice value */
    bool kills_daemons;       /* descendants that have left the process group */
    DIR *processes;           /* owned; /proc, if kills_daemons */
    char **rules;             /* of the sandbox */
    size_t rule_count;        /* 0: no sandbox */
    char **program;           /* argv, NULL-terminated */
    pid_t pid;                /* the child and its process group */
    int signals;              /* signalfd for SIGCHLD and SIGTERM */
    struct broker broker;     /* decides system calls for the sandbox */
    uint64_t deadline_ms;     /* monotonic time of the next signal */
    enum guard_outcome ended; /* GUARD_EXITED unless the guard terminated it */
    bool is_orphaned;         /* the server has died */
};

static uint64_t children_cpu_us(void)
{
    struct rusage usage = {.ru_maxrss = 0};
    (void)getrusage(RUSAGE_CHILDREN, &usage); /* cannot fail for valid arguments */
    return (uint64_t)(usage.ru_utime.tv_sec + usage.ru_stime.tv_sec) * 1000000 +
           (uint64_t)(usage.ru_utime.tv_usec + usage.ru_stime.tv_usec);
}

static void report(enum guard_outcome outcome, int value)
{
    const struct guard_report message = {
        .outcome = (int32_t)outcome, .value = value, .cpu_us = children_cpu_us()};
    /* Fails only if the server has died. */
    TT_IGNORE(write(TT_GUARD_REPORT_FD, &message, sizeof message) < 0);
}

static void limit(int resource, uint64_t value)
{
    const struct rlimit both = {.rlim_cur = value, .rlim_max = value};
    if (setrlimit((__rlimit_resource_t)resource, &both) != 0) {
        report(GUARD_NOT_STARTED, errno);
        _exit(EXIT_FAILURE);
    }
}

/* Makes the kernel's OOM killer choose this process and its descendants before the server. */
static void raise_oom_score(void)
{
    int fd = open("/proc/self/oom_score_adj", O_WRONLY | O_CLOEXEC);
    if (fd >= 0) {
        TT_IGNORE(write(fd, "1000", 4) < 0); /* raising the score needs no privilege */
        (void)close(fd);
    }
}

static void enter_sandbox(const struct guard *guard, int channel)
{
    struct tt_err err;
    tt_err_init(&err);
    if (guard->rule_count > 0 &&
        sandbox_enter(guard->dir, guard->rules, guard->rule_count, channel, &err) != TT_OK) {
        (void)dprintf(STDERR_FILENO, "%s\n", tt_err_cause(&err));
        report(GUARD_NOT_CONFINED, 0);
        _exit(EXIT_FAILURE);
    }
}

_Noreturn static void exec_program(const struct guard *guard, int channel)
{
    sigset_t none;
    (void)sigemptyset(&none);
    (void)sigprocmask(SIG_SETMASK, &none, NULL);
    (void)signal(SIGPIPE, SIG_DFL);
    (void)setpgid(0, 0); /* the parent does the same, to avoid a race */
    (void)prctl(PR_SET_PDEATHSIG, SIGKILL);
    TT_IGNORE(nice((int)guard->nice) < 0); /* lowering the priority needs no privilege */
    raise_oom_score();
    enter_sandbox(guard, channel);
    limit(RLIMIT_CORE, 0); /* a core dump may contain Secrets */
    if (guard->cpu_s > 0) {
        limit(RLIMIT_CPU, guard->cpu_s);
    }
    if (guard->memory_size > 0) {
        limit(RLIMIT_AS, guard->memory_size);
    }
    if (guard->file_size > 0) {
        (void)signal(SIGXFSZ, SIG_IGN); /* writes fail instead, so the program can report why */
        limit(RLIMIT_FSIZE, guard->file_size);
    }
    (void)execv(guard->program[0], guard->program);
    report(GUARD_NOT_STARTED, errno);
    _exit(EXIT_FAILURE);
}

static void end_group(struct guard *guard, enum guard_outcome why)
{
    bool is_first = guard->ended == GUARD_EXITED;
    (void)kill(-guard->pid,
               is_first && !guard->is_orphaned && why != GUARD_NO_SPACE ? SIGTERM : SIGKILL);
    guard->ended = is_first ? why : guard->ended;
    guard->deadline_ms = tt_clock_ms(tt_clock_real()) + GRACE_MS;
}

/* Reaps the orphans that have exited, which would otherwise each hold a process ID for as long as
 * the program runs. */
static void reap_orphans(const struct guard *guard)
{
    for (unsigned i = 0; i < ORPHANS_PER_TURN_MAX; i++) {
        siginfo_t info = {.si_pid = 0};
        if (waitid(P_ALL, 0, &info, WEXITED | WNOHANG | WNOWAIT) != 0 || info.si_pid == 0 ||
            info.si_pid == guard->pid) {
            return;
        }
        (void)waitpid(info.si_pid, NULL, WNOHANG); /* it has exited */
    }
}

/* Reports whether the child has exited, without reaping it. */
static bool has_exited(const struct guard *guard)
{
    siginfo_t info = {.si_pid = 0};
    int r = waitid(P_PID, (id_t)guard->pid, &info, WEXITED | WNOHANG | WNOWAIT);
    return r != 0 || info.si_pid != 0;
}

static void read_signals(struct guard *guard)
{
    struct signalfd_siginfo info;
    while (read(guard->signals, &info, sizeof info) == sizeof info) {
        if (info.ssi_signo == SIGTERM && guard->ended == GUARD_EXITED) {
            end_group(guard, GUARD_CANCELLED);
        }
    }
}

/* Returns how many of a file system's `total` blocks or inodes one program may use. The share
 * shrinks in steps, so that the largest users are killed first. */
static uint64_t share_of(uint64_t available, uint64_t total)
{
    if (available >= total / 2) {
        return UINT64_MAX;
    }
    return available >= total / 4 ? total / 4 : total / 16;
}

/* Reports whether `error` may have hidden files. A file that has been removed takes no space. */
static bool hides_files(int error)
{
    return error != 0 && error != ENOENT && error != ENOTDIR;
}

static bool tree_exceeds(FTS *tree, uint64_t size_max, uint64_t count_max)
{
    for (uint64_t size = 0, count = 0; size <= size_max && count <= count_max;) {
        errno = 0;
        const FTSENT *entry = fts_read(tree);
        if (entry == NULL) {
            return hides_files(errno);
        }
        if (hides_files(entry->fts_errno)) {
            return true;
        }
        bool has_size =
            entry->fts_info == FTS_F || entry->fts_info == FTS_D || entry->fts_info == FTS_SL;
        size += has_size ? (uint64_t)entry->fts_statp->st_blocks * 512 : 0;
        count += entry->fts_info != FTS_DP;
    }
    return true;
}

/* Reports whether the working directory takes too much of a half-full file system, which all
 * programs share. A directory that cannot be measured counts as too large. */
static bool exceeds_share(const struct guard *guard)
{
    struct statvfs fs;
    if (statvfs(guard->dir, &fs) != 0) {
        return hides_files(errno);
    }
    uint64_t size_max = share_of(fs.f_bavail * fs.f_frsize, fs.f_blocks * fs.f_frsize);
    uint64_t count_max = share_of(fs.f_favail, fs.f_files);
    if (tt_u64_min(size_max, count_max) == UINT64_MAX) {
        return false;
    }
    char *const roots[] = {guard->dir, NULL};
    FTS *tree = fts_open(roots, FTS_PHYSICAL, NULL);
    if (tree == NULL) {
        return hides_files(errno);
    }
    bool is_exceeded = tree_exceeds(tree, size_max, count_max);
    (void)fts_close(tree); /* fails only if it cannot return to the guard's directory */
    return is_exceeded;
}

/* Ends the group if it has exceeded its time or its space. Signals do not postpone this check,
 * because the program can cause any number of them. */
static void check_limits(struct guard *guard, uint64_t now_ms)
{
    if (now_ms >= guard->deadline_ms) {
        end_group(guard, GUARD_TIMED_OUT);
    } else if (exceeds_share(guard)) {
        end_group(guard, GUARD_NO_SPACE);
    }
}

static void watch(struct guard *guard)
{
    uint64_t check_ms = tt_clock_ms(tt_clock_real()) + SPACE_CHECK_MS;
    while (!has_exited(guard)) {
        struct pollfd fds[] = {{.fd = guard->signals, .events = POLLIN},
                               {.fd = guard->is_orphaned ? -1 : TT_GUARD_REPORT_FD},
                               {.fd = guard->broker.fd, .events = POLLIN}};
        uint64_t now = tt_clock_ms(tt_clock_real());
        uint64_t due_ms = tt_u64_min(guard->deadline_ms, check_ms);
        if (now >= due_ms) {
            check_limits(guard, now);
            check_ms = tt_clock_ms(tt_clock_real()) + SPACE_CHECK_MS;
        } else if (poll(fds, 3, (int)(due_ms - now)) > 0 && fds[1].revents != 0) {
            guard->is_orphaned = true;
            end_group(guard, GUARD_CANCELLED);
        }
        if (fds[2].revents != 0) {
            broker_serve(&guard->broker, fds[2].revents);
        }
        read_signals(guard);
        reap_orphans(guard);
    }
}

/* Kills and reaps the group, whose orphans are the guard's children. Returns the leader's wait
 * status. */
static int reap(const struct guard *guard)
{
    int status = 0;
    pid_t waited;
    (void)kill(-guard->pid, SIGKILL); /* leftover processes */
    while (waitpid(guard->pid, &status, 0) < 0 && errno == EINTR) {
    }
    do {
        waited = waitpid(-guard->pid, NULL, 0);
    } while (waited > 0 || (waited < 0 && errno == EINTR));
    return status;
}

/* Kills and reaps the guard's children. Returns whether there were any. */
static bool kill_children(DIR *all)
{
    bool has_children = false;
    rewinddir(all);
    for (const struct dirent *entry; (entry = readdir(all)) != NULL;) {
        uint64_t pid = 0;
        siginfo_t info;
        /* Only a child can be waited for, and its ID is not reused before it is reaped. */
        if (tt_str_to_u64(tt_str_c(entry->d_name), &pid) &&
            waitid(P_PID, (id_t)pid, &info, WEXITED | WNOHANG | WNOWAIT) == 0 &&
            kill((pid_t)pid, SIGKILL) == 0) {
            (void)waitpid((pid_t)pid, NULL, 0); /* the next call repeats an interrupted wait */
            has_children = true;
        }
    }
    return has_children;
}

static bool read_arguments(int argc, char **argv, struct guard *ret)
{
    *ret = (struct guard){.dir = argv[0], .rules = argv + ARGUMENTS_MIN - 1};
    if (argc < ARGUMENTS_MIN) {
        return false;
    }
    for (ret->program = ret->rules; *ret->program != NULL && **ret->program != '/';
         ret->program++) {
        ret->rule_count++;
    }
    ret->kills_daemons = tt_str_eq_c(tt_str_c(argv[6]), "1");
    return *ret->program != NULL && tt_str_to_u64(tt_str_c(argv[1]), &ret->timeout_ms) &&
           tt_str_to_u64(tt_str_c(argv[2]), &ret->cpu_s) &&
           tt_str_to_u64(tt_str_c(argv[3]), &ret->memory_size) &&
           tt_str_to_u64(tt_str_c(argv[4]), &ret->file_size) &&
           tt_str_to_u64(tt_str_c(argv[5]), &ret->nice);
}

static int open_signals(void)
{
    sigset_t set;
    (void)sigemptyset(&set); /* cannot fail for valid signals */
    (void)sigaddset(&set, SIGCHLD);
    (void)sigaddset(&set, SIGTERM);
    (void)sigprocmask(SIG_SETMASK, &set, NULL);
    return signalfd(-1, &set, SFD_NONBLOCK | SFD_CLOEXEC);
}

/* Starts the program, waits until it and its processes have ended, and reports the outcome. */
static void supervise(struct guard *guard)
{
    guard->signals = open_signals();
    guard->ended = GUARD_EXITED;
    guard->deadline_ms = tt_clock_ms(tt_clock_real()) + guard->timeout_ms;
    int channel[2] = {-1, -1};
    bool is_ready =
        guard->signals >= 0 && socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, channel) == 0;
    guard->pid = is_ready ? fork() : -1;
    if (guard->pid == 0) {
        (void)close(channel[0]);
        exec_program(guard, channel[1]);
    }
    if (guard->pid < 0) {
        report(GUARD_NOT_STARTED, errno);
        return;
    }
    (void)setpgid(guard->pid, guard->pid); /* fails after exec, but the child has set it then */
    (void)close_range(STDIN_FILENO, STDERR_FILENO, 0); /* only the child keeps these open */
    (void)close(channel[1]);
    broker_start(&guard->broker, channel[0], guard->pid);
    watch(guard);
    broker_stop(&guard->broker);
    int status = reap(guard);
    while (guard->processes != NULL && kill_children(guard->processes)) {
        /* The guard inherits their children. */
    }
    if (guard->ended != GUARD_EXITED) {
        report(guard->ended, 0);
    } else if (WIFSIGNALED(status)) {
        report(GUARD_SIGNALLED, WTERMSIG(status));
    } else {
        report(GUARD_EXITED, WEXITSTATUS(status));
    }
}

int tt_guard_run(int argc, char **argv)
{
    struct guard guard;
    if (!read_arguments(argc, argv, &guard) || fcntl(TT_GUARD_REPORT_FD, F_SETFD, FD_CLOEXEC) < 0) {
        return EXIT_FAILURE; /* only process.c starts the guard */
    }
    /* Descriptors inherited from the server. */
    (void)close_range(TT_GUARD_REPORT_FD + 1, UINT32_MAX, 0);
    (void)signal(SIGPIPE, SIG_IGN); /* the server may die before the report */
    (void)prctl(PR_SET_CHILD_SUBREAPER, 1);
    guard.processes = guard.kills_daemons ? opendir("/proc") : NULL;
    if (guard.kills_daemons && guard.processes == NULL) {
        report(GUARD_NO_PROC, errno);
    } else {
        supervise(&guard);
    }
    if (guard.processes != NULL) {
        (void)closedir(guard.processes); /* it was only read */
    }
    TT_IGNORE(tt_dir_remove_tree(guard.dir, NULL)); /* the server retries */
    return EXIT_SUCCESS;
}
