/* Reads and parses counter files. A file that is missing, as after a container's exit, or that
 * lacks a required line makes the whole reading fail. */
#include "agent/metrics/counters.h"

#include <fcntl.h>
#include <glob.h>
#include <inttypes.h>
#include <stdio.h>
#include <unistd.h>

#include "agent/runtime/pids_limit.h"
#include "base/buf.h"
#include "base/intmath.h"
#include "base/mem.h"

#define MOUNT "/sys/fs/cgroup"

enum { PATH_SIZE = 1024, TEXT_SIZE = 8192, TABLE_SIZE_MAX = 1 << 20, SEARCH_DEPTH_MAX = 5 };

struct text {
    char bytes[TEXT_SIZE];
};

/* Returns the start of the file with the formatted path, or "" if it cannot be read. */
TT_PRINTF(2, 3)
static struct tt_str read_text(struct text *text, const char *fmt, ...)
{
    char path[PATH_SIZE];
    va_list args;
    va_start(args, fmt);
    (void)vsnprintf(path, sizeof path, fmt, args); /* a truncated path does not exist */
    va_end(args);
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0) {
        return TT_STR("");
    }
    ssize_t size = read(fd, text->bytes, sizeof text->bytes);
    (void)close(fd); /* read-only */
    return tt_str(text->bytes, size > 0 ? (size_t)size : 0);
}

/* Reads a whole table of /proc, which the kernel returns one page at a time. */
static void read_table(const char *root, const char *process, const char *name, struct tt_buf *out)
{
    char path[PATH_SIZE];
    (void)snprintf(path, sizeof path, "%s/proc/%s/net/%s", root, process, name);
    tt_buf_init(out, TABLE_SIZE_MAX);
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0) {
        return;
    }
    struct text text;
    for (ssize_t size; tt_buf_ok(out) && (size = read(fd, text.bytes, sizeof text.bytes)) > 0;) {
        tt_buf_append(out, text.bytes, (size_t)size);
    }
    (void)close(fd); /* read-only */
}

/* Reads the number in the line that starts with the word `key`. */
static bool find_number(struct tt_str text, const char *key, uint64_t *ret)
{
    struct tt_str line;
    while (tt_str_cut(&text, '\n', &line)) {
        if (tt_str_eq_c(tt_str_next_word(&line), key)) {
            return tt_str_to_u64(tt_str_next_word(&line), ret);
        }
    }
    return false;
}

static bool first_number(struct tt_str text, uint64_t *ret)
{
    return tt_str_to_u64(tt_str_next_word(&text), ret);
}

struct counters_host counters_host(const char *root)
{
    struct text text;
    return (struct counters_host){root,
                                  read_text(&text, "%s" MOUNT "/cgroup.controllers", root).len > 0};
}

static const char *hierarchy(const struct counters_host *host, const char *controller_v1)
{
    return host->is_unified ? "" : controller_v1;
}

/* Searches for a cgroup that another runtime or the systemd driver has named after `id`. */
static char *search_cgroup(const char *base, const char *id)
{
    char *cgroup = NULL;
    for (int depth = 0; depth < SEARCH_DEPTH_MAX && cgroup == NULL; depth++) {
        char pattern[2 * PATH_SIZE];
        glob_t found = {0};
        (void)snprintf(pattern, sizeof pattern, "%s%.*s/*%s*", base, 2 * depth, "/*/*/*/*", id);
        (void)glob(pattern, GLOB_ONLYDIR, NULL, &found); /* no match is fine */
        for (size_t i = 0; i < found.gl_pathc && cgroup == NULL; i++) {
            const char *path = found.gl_pathv[i] + strlen(base);
            /* CRI-O's monitor process has a cgroup with the same ID. */
            cgroup = strstr(path, "crio-conmon-") == NULL ? tt_xstrdup(path) : NULL;
        }
        globfree(&found);
    }
    return cgroup;
}

char *counters_find_cgroup(const struct counters_host *host, const char *ns, const char *id)
{
    char base[PATH_SIZE], parent[PIDS_CGROUP_SIZE];
    (void)snprintf(base, sizeof base, "%s" MOUNT "%s", host->root, hierarchy(host, "/memory"));
    pids_limit_cgroup(ns, parent);
    /* A container of an earlier version of the agent is not in a pod's cgroup. */
    TT_AUTO_FREE char *pattern = tt_xasprintf("%s%s{/pod-*,}/%s", base, parent, id);
    glob_t found = {0};
    char *cgroup = glob(pattern, GLOB_BRACE | GLOB_NOSORT, NULL, &found) == 0
                       ? tt_xstrdup(found.gl_pathv[0] + strlen(base))
                       : search_cgroup(base, id);
    globfree(&found);
    return cgroup;
}

static bool read_cpu(const struct counters_host *host, const char *cgroup, struct counters *out)
{
    struct text text;
    struct tt_str stat =
        read_text(&text, "%s" MOUNT "%s%s/cpu.stat", host->root, hierarchy(host, "/cpu"), cgroup);
    (void)find_number(stat, "nr_periods", &out->periods); /* absent without the cpu controller */
    (void)find_number(stat, "nr_throttled", &out->throttled);
    if (!host->is_unified) {
        return first_number(
            read_text(&text, "%s" MOUNT "/cpuacct%s/cpuacct.usage", host->root, cgroup),
            &out->cpu_ns);
    }
    bool is_known = find_number(stat, "usage_usec", &out->cpu_ns);
    out->cpu_ns *= 1000;
    return is_known;
}

bool counters_read_cgroup(const struct counters_host *host, const char *cgroup,
                          struct counters *ret_counters)
{
    struct text text;
    const char *memory = hierarchy(host, "/memory");
    uint64_t usage = 0, inactive = 0;
    *ret_counters = (struct counters){0};
    bool is_known =
        read_cpu(host, cgroup, ret_counters) &&
        first_number(read_text(&text, "%s" MOUNT "%s%s/memory.%s", host->root, memory, cgroup,
                               host->is_unified ? "current" : "usage_in_bytes"),
                     &usage) &&
        find_number(read_text(&text, "%s" MOUNT "%s%s/memory.stat", host->root, memory, cgroup),
                    host->is_unified ? "inactive_file" : "total_inactive_file", &inactive);
    ret_counters->memory_bytes = usage - tt_u64_min(usage, inactive);
    return is_known;
}

/* Sums the interface `only` or, if that is empty, all except loopback. */
static struct traffic read_traffic(const char *root, const char *process, struct tt_str only)
{
    TT_AUTO_BUF struct tt_buf table;
    read_table(root, process, "dev", &table);
    struct traffic total = {0};
    struct tt_str line, name;
    for (struct tt_str rest = tt_buf_view(&table); tt_str_cut(&rest, '\n', &line);) {
        uint64_t rx = 0, tx = 0;
        (void)tt_str_cut(&line, ':', &name); /* the header lines leave no numbers */
        name = tt_str_trim(name);
        bool has_rx = tt_str_to_u64(tt_str_next_word(&line), &rx);
        for (int column = 1; column < 8; column++) {
            (void)tt_str_next_word(&line);
        }
        bool is_selected = only.len > 0 ? tt_str_eq(name, only) : !tt_str_eq_c(name, "lo");
        if (has_rx && first_number(line, &tx) && is_selected) {
            total = (struct traffic){true, total.rx_bytes + rx, total.tx_bytes + tx};
        }
    }
    return total;
}

char *counters_procs_path(const struct counters_host *host, const char *cgroup)
{
    return tt_xasprintf("%s" MOUNT "%s%s/cgroup.procs", host->root, hierarchy(host, "/memory"),
                        cgroup);
}

struct traffic counters_read_pod_traffic(const struct counters_host *host, const char *cgroup)
{
    struct text text;
    uint64_t pid = 0;
    char process[TT_U64_DIGITS_MAX + 1];
    TT_AUTO_FREE char *path = counters_procs_path(host, cgroup);
    if (!first_number(read_text(&text, "%s", path), &pid)) {
        return (struct traffic){0};
    }
    process[tt_u64_digits(pid, process)] = '\0';
    return read_traffic(host->root, process, TT_STR(""));
}

struct traffic counters_read_node_traffic(const struct counters_host *host)
{
    TT_AUTO_BUF struct tt_buf table;
    read_table(host->root, "self", "route", &table);
    struct tt_str line;
    for (struct tt_str rest = tt_buf_view(&table); tt_str_cut(&rest, '\n', &line);) {
        struct tt_str interface = tt_str_next_word(&line);
        if (tt_str_eq_c(tt_str_next_word(&line), "00000000")) {
            return read_traffic(host->root, "self", interface);
        }
    }
    return (struct traffic){0};
}

uint64_t counters_read_pids(const struct counters_host *host, const char *cgroup)
{
    struct text text;
    uint64_t count = 0;
    struct tt_str current = read_text(&text, "%s" MOUNT "%s%s/pids.current", host->root,
                                      hierarchy(host, "/pids"), cgroup);
    return first_number(current, &count) ? count : 0;
}

static struct tt_str read_memory_file(struct text *text, const struct counters_host *host,
                                      const char *cgroup, const char *v1, const char *v2)
{
    return read_text(text, "%s" MOUNT "%s%s/memory.%s", host->root, hierarchy(host, "/memory"),
                     cgroup, host->is_unified ? v2 : v1);
}

/* Returns an upper bound, because cgroup v1 does not report which kernel memory is reclaimable. */
static uint64_t reclaimable_slab_v1(const struct counters_host *host, const char *cgroup)
{
    struct text text;
    uint64_t own = 0, node_kib = 0;
    bool is_known =
        first_number(read_memory_file(&text, host, cgroup, "kmem.usage_in_bytes", ""), &own) &&
        find_number(read_text(&text, "%s/proc/meminfo", host->root), "SReclaimable:", &node_kib);
    return is_known ? tt_u64_min(own, node_kib * 1024) : 0;
}

uint64_t counters_unreclaimable(const struct counters_host *host, const char *cgroup)
{
    struct text text;
    bool is_v2 = host->is_unified;
    uint64_t usage = 0, active = 0, inactive = 0;
    uint64_t slab = is_v2 ? 0 : reclaimable_slab_v1(host, cgroup);
    if (!first_number(read_memory_file(&text, host, cgroup, "usage_in_bytes", "current"), &usage)) {
        return 0;
    }
    struct tt_str stat = read_memory_file(&text, host, cgroup, "stat", "stat");
    if (!find_number(stat, is_v2 ? "active_file" : "total_active_file", &active) ||
        !find_number(stat, is_v2 ? "inactive_file" : "total_inactive_file", &inactive)) {
        return 0;
    }
    (void)find_number(stat, "slab_reclaimable", &slab); /* absent with cgroup v1 */
    return usage - tt_u64_min(usage, active + inactive + slab);
}

uint64_t counters_memory_headroom(const struct counters_host *host, const char *cgroup)
{
    struct text text;
    uint64_t limit = 0;
    bool is_limited =
        first_number(read_memory_file(&text, host, cgroup, "limit_in_bytes", "max"), &limit) &&
        limit < INT64_MAX / 2;
    return is_limited ? limit - tt_u64_min(limit, counters_unreclaimable(host, cgroup))
                      : UINT64_MAX;
}

struct counters_supply counters_memory_supply(const char *root)
{
    struct text text;
    uint64_t total = 0, available = 0;
    struct tt_str memory = read_text(&text, "%s/proc/meminfo", root);
    bool is_known = find_number(memory, "MemTotal:", &total) &&
                    find_number(memory, "MemAvailable:", &available) && available <= total;
    return is_known ? (struct counters_supply){available * 1024, total * 1024}
                    : (struct counters_supply){0};
}

struct counters_supply counters_pid_supply(const char *root)
{
    struct text text;
    uint64_t ids = 0, threads = 0, used = 0;
    struct tt_str load = read_text(&text, "%s/proc/loadavg", root), before;
    /* The fourth field is RUNNABLE/EXISTING. */
    bool is_known =
        tt_str_cut(&load, '/', &before) && load.len > 0 && first_number(load, &used) &&
        first_number(read_text(&text, "%s/proc/sys/kernel/pid_max", root), &ids) &&
        first_number(read_text(&text, "%s/proc/sys/kernel/threads-max", root), &threads);
    uint64_t capacity = is_known ? tt_u64_min(ids, threads) : 0;
    return (struct counters_supply){capacity - tt_u64_min(capacity, used), capacity};
}

bool counters_read_node(const struct counters_host *host, struct counters *ret_counters)
{
    enum { USER, NICE, SYSTEM, IDLE, IOWAIT, IRQ, SOFTIRQ, COLUMNS };
    struct text text;
    struct tt_str stat = read_text(&text, "%s/proc/stat", host->root);
    uint64_t ticks[COLUMNS] = {0};
    bool is_known = tt_str_eq_c(tt_str_next_word(&stat), "cpu");
    for (size_t i = 0; i < COLUMNS; i++) {
        is_known = is_known && tt_str_to_u64(tt_str_next_word(&stat), &ticks[i]);
    }
    const struct counters_supply memory = counters_memory_supply(host->root);
    uint64_t busy = ticks[USER] + ticks[NICE] + ticks[SYSTEM] + ticks[IRQ] + ticks[SOFTIRQ];
    *ret_counters =
        (struct counters){.cpu_ns = busy * (1000000000 / (uint64_t)sysconf(_SC_CLK_TCK)),
                          .memory_bytes = memory.capacity - memory.available};
    return is_known && memory.capacity > 0;
}
