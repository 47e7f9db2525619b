/* Detects write bursts, in which the log grows so fast that writers need the CPU.
 * A snapshot started during a burst gets little CPU time, and while it runs it retains every
 * replaced object, which nearly doubles memory use. Snapshots are therefore deferred until the
 * burst ends, as long as the log stays within bounds (docs/adr/0016).
 *
 * Ownership: plain value.
 * Thread: the node's; the caller supplies the time.
 * Errors: none. */
#ifndef RAFT_NODE_BURST_H
#define RAFT_NODE_BURST_H

#include <stdbool.h>
#include <stdint.h>

enum { BURST_LOG_TIMES = 4 /* a snapshot may be deferred up to this multiple of its threshold */ };

struct burst {
    uint64_t sampled_ms;   /* time of the last sample */
    uint64_t sampled_size; /* log size at the last sample */
    bool is_active;        /* the last sample found a burst */
};
/* Samples the Raft log's growth and sets burst->is_active to whether it is at least 1 KiB per
 * millisecond. Call it frequently; it samples at most once a second. `now_ms` is monotonic time,
 * and `log_size` the bytes logged since the last snapshot. */
void burst_sample(struct burst *burst, uint64_t now_ms, uint64_t log_size);
/* Reports whether a due snapshot should wait for the current burst of writes to end: only while
 * log_size is below, and disk_free above, BURST_LOG_TIMES times due_size. `log_size` is the log's
 * growth since the last snapshot, `due_size` the snapshot threshold and `disk_free` the free disk
 * space, all in bytes. */
bool burst_defers_snapshot(const struct burst *burst, uint64_t log_size, uint64_t due_size,
                           uint64_t disk_free);

#endif
