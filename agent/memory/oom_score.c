/* The kubelet's formula, lowered by 500 and applied to the requests of the whole pod. */
#include "agent/memory/oom_score.h"

#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/intmath.h"

enum { GUARANTEED = -997, BURSTABLE_MIN = 3, BEST_EFFORT = 500 };
enum { PROCESSES_MAX = 32768 }; /* per container */

int oom_score_of(const struct pod *pod)
{
    const char *qos = pod_qos(pod);
    if (strcmp(qos, "Burstable") != 0) {
        return strcmp(qos, "Guaranteed") == 0 ? GUARANTEED : BEST_EFFORT;
    }
    /* The cap keeps small requests significant on a large node. */
    uint64_t capacity = tt_u64_min(
        (uint64_t)sysconf(_SC_PHYS_PAGES) * (uint64_t)sysconf(_SC_PAGESIZE), UINT64_C(8) << 30);
    uint64_t part = tt_u64_min((uint64_t)pod_requests(pod).memory, capacity) * 1000 / capacity;
    return BEST_EFFORT - (int)tt_u64_min(part + 1, BEST_EFFORT - BURSTABLE_MIN);
}

/* Stores errno in *failure, unless it means that the process or cgroup no longer exists. */
static void record_errno(int *failure)
{
    if (errno != ENOENT && errno != ESRCH && errno != ENODEV) {
        *failure = errno;
    }
}

/* Sets a process's score, unless it is that of a sandbox. A score that is written with
 * CAP_SYS_RESOURCE is also the lowest that the process and its children can select; see proc(5). */
static void set_process_score(const char *root, long pid, int score, int *failure)
{
    TT_AUTO_FREE char *path = tt_xasprintf("%s/proc/%ld/oom_score_adj", root, pid);
    char text[16] = "";
    int fd = open(path, O_RDWR | O_CLOEXEC);
    if (fd < 0) {
        record_errno(failure);
        return;
    }
    long current = pread(fd, text, sizeof text - 1, 0) > 0 ? strtol(text, NULL, 10) : 0;
    /* 0 is a sandbox of an unprivileged runtime, or a process that could evade the penalty. */
    if (current >= GUARANTEED && (current != 0 || score == OOM_SCORE_MAX) && current != score &&
        dprintf(fd, "%d", score) < 0) {
        record_errno(failure);
    }
    (void)close(fd); /* the write has taken effect */
}

int oom_score_apply(const struct counters_host *host, const char *cgroup, int score,
                    struct tt_err *err)
{
    int failure = 0;
    TT_AUTO_FREE char *children = tt_xasprintf("%s/*", cgroup);
    TT_AUTO_FREE char *pattern = counters_procs_path(host, children);
    glob_t found = {0};
    (void)glob(pattern, GLOB_NOSORT, NULL, &found); /* no match is fine */
    for (size_t i = 0; i < found.gl_pathc; i++) {
        FILE *processes = fopen(found.gl_pathv[i], "re");
        if (processes == NULL) {
            record_errno(&failure);
            continue;
        }
        /* With cgroup v2, a container that keeps forking can make its list endless. */
        char line[32];
        for (int n = 0; n < PROCESSES_MAX && fgets(line, sizeof line, processes) != NULL; n++) {
            set_process_score(host->root, strtol(line, NULL, 10), score, &failure);
        }
        (void)fclose(processes); /* read-only */
    }
    globfree(&found);
    return failure == 0 ? TT_OK : TT_FAIL_ERRNO(err, failure, "set oom_score_adj in %s", cgroup);
}
