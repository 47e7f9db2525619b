/* Each process is read through its open /proc directory, which a reused PID does not affect. The
 * victim's exit counts as an overload, whether the agent or the kernel has killed it. */
#include "agent/ingress/overload.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "agent/memory/oom_score.h"
#include "base/file.h"
#include "base/intmath.h"
#include "base/log.h"

enum {
    LIMITED_MS = 10 * 60 * 1000,
    RECURRENCE_MS = 2 * LIMITED_MS, /* an overload soon after the limits expire renews them */
    CONNECTION_SIZE = 4 << 20,      /* an unread HTTP/2 connection holds 2.4 MiB in HAProxy 2.6 */
    REQUEST_SIZE = 256 << 10,       /* a stalled request holds up to 100 KiB */
    TEXT_SIZE = 128,
    SCORE_UNKNOWN = OOM_SCORE_MAX + 1
};

struct process {
    pid_t pid; /* 0: the entry is free */
    int dir;   /* owned; /proc/PID */
    int score;
    bool has_logged_failure;
    uint64_t initial, growth; /* bytes of anonymous memory */
};
struct overload {
    uint64_t entitlement;
    int normal_score;     /* the agent's, which HAProxy inherits */
    pthread_mutex_t lock; /* protects the remaining fields */
    struct process processes[HAPROXY_PROCESSES_MAX];
    struct process *victim; /* NULL: the processes are within the entitlement */
    pid_t current;
    struct overload_report report; /* since the last overload_take_report */
    uint64_t recurs_until_ms, limited_until_ms;
};

static bool is_gone(int error)
{
    return error == ESRCH || error == ENOENT;
}

/* Logs the errno of an operation on a process, unless the process has exited. */
static void log_failure(const char *operation, pid_t pid)
{
    int error = errno;
    struct tt_err err;
    tt_err_init(&err);
    if (!is_gone(error)) {
        TT_IGNORE(TT_FAIL_ERRNO(&err, error, "%s of process %d", operation, pid));
        TT_LOG(TT_LOG_WARN, "ingress", "cannot protect pods from HAProxy's memory usage",
               TT_F_ERR(&err));
    }
}

/* Updates the process's growth. Returns false if it has exited. */
static bool measure(struct process *process)
{
    char text[TEXT_SIZE], *at;
    ptrdiff_t size = tt_file_read_head(process->dir, "statm", text, sizeof text);
    uint64_t mapped = strtoull(text, &at, 10);
    uint64_t resident = strtoull(at, &at, 10);
    uint64_t shared = strtoull(at, NULL, 10);
    uint64_t used = (resident - tt_u64_min(resident, shared)) * (uint64_t)sysconf(_SC_PAGESIZE);
    process->growth = used - tt_u64_min(used, process->initial);
    return size >= 0 ? mapped > 0 : !is_gone((int)-size);
}

/* Sets the process's OOM score. The next sample repeats a failed attempt. */
static void set_score(struct process *process, int score)
{
    if (score == process->score) {
        return;
    }
    int fd = openat(process->dir, "oom_score_adj", O_WRONLY | O_CLOEXEC);
    if (fd >= 0 && dprintf(fd, "%d", score) > 0) {
        process->score = score;
    } else if (!process->has_logged_failure) {
        process->has_logged_failure = true;
        log_failure("set the OOM score", process->pid);
    }
    if (fd >= 0) {
        (void)close(fd); /* the write has taken effect */
    }
}

static void remove_process(struct overload *overload, struct process *process, uint64_t now_ms)
{
    if (process == overload->victim && process->pid == overload->current) {
        bool is_recurrence = now_ms < overload->recurs_until_ms;
        overload->limited_until_ms = is_recurrence ? now_ms + LIMITED_MS : 0;
        overload->recurs_until_ms = now_ms + RECURRENCE_MS;
        overload->report.has_exited = true;
        overload->report.has_limited |= is_recurrence;
        TT_LOG(TT_LOG_WARN, "ingress",
               "HAProxy has ended while it exceeded its memory entitlement");
    }
    (void)close(process->dir); /* read-only */
    *process = (struct process){0};
}

/* Measures the processes and selects the victim. The caller holds the lock. */
static void sample(struct overload *overload, uint64_t now_ms)
{
    struct process *largest = &overload->processes[0];
    uint64_t total = 0;
    for (size_t i = 0; i < HAPROXY_PROCESSES_MAX; i++) {
        struct process *process = &overload->processes[i];
        if (process->pid != 0 && !measure(process)) {
            remove_process(overload, process, now_ms);
        }
        total += process->growth;
        largest = process->growth > largest->growth ? process : largest;
    }
    overload->victim = overload->entitlement > 0 && total > overload->entitlement ? largest : NULL;
    for (size_t i = 0; i < HAPROXY_PROCESSES_MAX; i++) {
        struct process *process = &overload->processes[i];
        if (process->pid != 0) {
            set_score(process,
                      process == overload->victim ? OOM_SCORE_MAX : overload->normal_score);
        }
    }
}

static struct process *find_process(struct overload *overload, pid_t pid)
{
    for (size_t i = 0; i < HAPROXY_PROCESSES_MAX; i++) {
        if (overload->processes[i].pid == pid) {
            return &overload->processes[i];
        }
    }
    return NULL;
}

static void add_process(struct overload *overload, pid_t pid, bool has_just_started)
{
    char path[TEXT_SIZE];
    struct process *entry = find_process(overload, pid) == NULL ? find_process(overload, 0) : NULL;
    (void)snprintf(path, sizeof path, "/proc/%d", pid);
    int dir = entry != NULL ? open(path, O_DIRECTORY | O_CLOEXEC) : -1;
    if (dir >= 0) {
        *entry = (struct process){.pid = pid, .dir = dir, .score = SCORE_UNKNOWN};
        entry->initial = has_just_started && measure(entry) ? entry->growth : 0;
    } else if (entry != NULL) {
        log_failure("open the /proc directory", pid);
    }
}

void overload_track(struct overload *overload, const struct haproxy_processes *processes,
                    bool has_just_started, uint64_t now_ms)
{
    (void)pthread_mutex_lock(&overload->lock); /* a default mutex cannot fail */
    sample(overload, now_ms);                  /* frees the entries of the exited ones */
    overload->current = processes->current;
    add_process(overload, processes->current, has_just_started);
    for (size_t i = 0; i < processes->other_count; i++) {
        add_process(overload, processes->others[i], false);
    }
    (void)pthread_mutex_unlock(&overload->lock);
}

void overload_sample(struct overload *overload, bool lacks_memory, uint64_t now_ms)
{
    if (overload == NULL) {
        return;
    }
    (void)pthread_mutex_lock(&overload->lock); /* a default mutex cannot fail */
    sample(overload, now_ms);
    if (lacks_memory && overload->victim != NULL && kill(overload->victim->pid, SIGKILL) == 0) {
        remove_process(overload, overload->victim, now_ms);
        overload->victim = NULL;
        overload->report.has_killed = true;
    }
    (void)pthread_mutex_unlock(&overload->lock);
}

struct overload_report overload_take_report(struct overload *overload)
{
    if (overload == NULL) {
        return (struct overload_report){0};
    }
    (void)pthread_mutex_lock(&overload->lock); /* a default mutex cannot fail */
    const struct overload_report report = overload->report;
    overload->report = (struct overload_report){0};
    (void)pthread_mutex_unlock(&overload->lock);
    return report;
}

struct ingress_source_limits overload_limits(struct overload *overload, uint64_t now_ms)
{
    (void)pthread_mutex_lock(&overload->lock); /* a default mutex cannot fail */
    uint64_t memory = now_ms < overload->limited_until_ms ? overload->entitlement : 0;
    (void)pthread_mutex_unlock(&overload->lock);
    return (struct ingress_source_limits){.connections = (unsigned)(memory / CONNECTION_SIZE),
                                          .requests = (unsigned)(memory / REQUEST_SIZE)};
}

struct overload *overload_new(uint64_t entitlement)
{
    char text[TEXT_SIZE];
    struct overload *overload = TT_NEW(struct overload);
    /* An empty text results in 0, the kernel's default. */
    (void)tt_file_read_head(AT_FDCWD, "/proc/self/oom_score_adj", text, sizeof text);
    overload->normal_score = (int)strtol(text, NULL, 10);
    overload->entitlement = entitlement;
    (void)pthread_mutex_init(&overload->lock, NULL); /* cannot fail without attributes */
    return overload;
}

void overload_free(struct overload *overload)
{
    if (overload == NULL) {
        return;
    }
    for (size_t i = 0; i < HAPROXY_PROCESSES_MAX; i++) {
        if (overload->processes[i].pid != 0) {
            (void)close(overload->processes[i].dir); /* read-only */
        }
    }
    (void)pthread_mutex_destroy(&overload->lock);
    tt_free(overload);
}
