/* A score that is written with CAP_SYS_RESOURCE is also the lowest that the process and its future
 * children can select; see proc(5). */
#include "agent/memory/cgroup.h"

#include <fcntl.h>
#include <glob.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/mem.h"

enum { PROCESSES_MAX = 32768 }; /* per container */

void memory_cgroup_set_limit(const struct counters_host *host, const char *cgroup, uint64_t limit)
{
    TT_AUTO_FREE char *path = tt_xasprintf("%s/sys/fs/cgroup%s%s/memory.%s", host->root,
                                           host->is_unified ? "" : "/memory", cgroup,
                                           host->is_unified ? "max" : "limit_in_bytes");
    int fd = open(path, O_WRONLY | O_CLOEXEC);
    if (fd >= 0) {
        (void)dprintf(fd, "%" PRIu64, limit);
        (void)close(fd); /* cgroup writes are synchronous */
    }
}

static void set_process_score(const char *root, long pid, int score)
{
    TT_AUTO_FREE char *path = tt_xasprintf("%s/proc/%ld/oom_score_adj", root, pid);
    char text[16] = "";
    int fd = open(path, O_RDWR | O_CLOEXEC);
    if (fd < 0) {
        return;
    }
    long current = pread(fd, text, sizeof text - 1, 0) > 0 ? strtol(text, NULL, 10) : 0;
    if (current > 0 && current != score) {
        (void)dprintf(fd, "%d", score);
    }
    (void)close(fd); /* the write has taken effect */
}

void memory_cgroup_set_score(const struct counters_host *host, const char *cgroup, int score)
{
    TT_AUTO_FREE char *children = tt_xasprintf("%s/*", cgroup);
    TT_AUTO_FREE char *pattern = counters_procs_path(host, children);
    glob_t found = {0};
    (void)glob(pattern, GLOB_NOSORT, NULL, &found); /* no match is fine */
    for (size_t i = 0; i < found.gl_pathc; i++) {
        FILE *processes = fopen(found.gl_pathv[i], "re");
        if (processes == NULL) {
            continue;
        }
        /* With cgroup v2, a container that keeps forking can make its list endless. */
        char line[32];
        for (int n = 0; n < PROCESSES_MAX && fgets(line, sizeof line, processes) != NULL; n++) {
            set_process_score(host->root, strtol(line, NULL, 10), score);
        }
        (void)fclose(processes); /* read-only */
    }
    globfree(&found);
}
