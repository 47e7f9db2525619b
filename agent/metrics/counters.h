/* Reads the kernel's usage counters: those of containers from cgroup v1 or v2, those of the node
 * from /proc. Sources: the kernel's admin-guide/cgroup-v1, cgroup-v2.rst and proc(5).
 *
 * Ownership: plain values; `root` is borrowed. It prefixes every path, and is "" except in tests.
 * Thread: any.
 * Errors: false if a counter cannot be read, which makes it unknown. */
#ifndef AGENT_METRICS_COUNTERS_H
#define AGENT_METRICS_COUNTERS_H

#include "base/str.h"

struct counters {
    uint64_t cpu_ns;
    uint64_t memory_bytes;       /* the working set: usage without inactive file pages */
    uint64_t periods, throttled; /* CFS periods; 0 without a CPU limit */
};
struct traffic {
    bool is_known;
    uint64_t rx_bytes, tx_bytes;
};

struct counters_host {
    const char *root;
    bool is_unified; /* cgroup v2 */
};
struct counters_host counters_host(const char *root);

/* Returns the cgroup of the container or sandbox `id` of the namespace `ns`, relative to the root
 * of its hierarchy, or NULL if there is none. The caller frees it with tt_free. */
char *counters_find_cgroup(const struct counters_host *host, const char *ns, const char *id);
bool counters_read_cgroup(const struct counters_host *host, const char *cgroup,
                          struct counters *ret_counters);
/* Returns the traffic of all interfaces except loopback in the network namespace of the cgroup's
 * first process. */
struct traffic counters_read_pod_traffic(const struct counters_host *host, const char *cgroup);
bool counters_read_node(const struct counters_host *host, struct counters *ret_counters);
/* Returns the cumulative byte counters of the interface that has the IPv4 default route. `is_known`
 * is false if there is none. */
struct traffic counters_read_node_traffic(const struct counters_host *host);
/* Returns the number of processes and threads in the cgroup, or 0 if it is unknown. */
uint64_t counters_read_pids(const struct counters_host *host, const char *cgroup);
/* Formats the path of the file that lists the cgroup's processes. The caller frees it. */
char *counters_procs_path(const struct counters_host *host, const char *cgroup);

/* Returns the bytes of memory that the cgroup and its descendants use, without the page cache and
 * the kernel's caches. Returns 0 on failure. */
uint64_t counters_unreclaimable(const struct counters_host *host, const char *cgroup);
/* Returns how many more bytes the cgroup's memory limit permits, or UINT64_MAX without a limit. */
uint64_t counters_memory_headroom(const struct counters_host *host, const char *cgroup);

struct counters_supply {
    uint64_t available, capacity; /* both 0 if unknown */
};
/* Returns the node's memory in bytes. Caches that the kernel can reclaim count as available. */
struct counters_supply counters_memory_supply(const char *root);
struct counters_supply counters_pid_supply(const char *root);

#endif
