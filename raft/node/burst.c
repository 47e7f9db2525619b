#include "raft/node/burst.h"

enum { SAMPLE_MS = 1000, GROWTH_PER_MS = 1 << 10 /* bytes: 256 MiB in four minutes */ };

void burst_sample(struct burst *burst, uint64_t now_ms, uint64_t log_size)
{
    uint64_t elapsed_ms = now_ms - burst->sampled_ms;
    if (elapsed_ms < SAMPLE_MS) {
        return;
    }
    /* The size restarts from 0 after a snapshot. */
    uint64_t grown = log_size > burst->sampled_size ? log_size - burst->sampled_size : 0;
    *burst = (struct burst){.sampled_ms = now_ms,
                            .sampled_size = log_size,
                            .is_active = grown / elapsed_ms >= GROWTH_PER_MS};
}

bool burst_defers_snapshot(const struct burst *burst, uint64_t log_size, uint64_t due_size,
                           uint64_t disk_free)
{
    return burst->is_active && log_size / BURST_LOG_TIMES < due_size &&
           disk_free / BURST_LOG_TIMES > due_size;
}
