#include "raft/node/burst.h"

enum { LOOK_MS = 1000, GROWTH_PER_MS = 1 << 10 /* bytes: 256 MiB in four minutes */ };

void burst_see(struct burst *burst, uint64_t now_ms, uint64_t log_size)
{
    uint64_t passed_ms = now_ms - burst->looked_ms;
    if (passed_ms < LOOK_MS) {
        return;
    }
    /* The size restarts from 0 after a snapshot. */
    uint64_t grown = log_size > burst->looked_size ? log_size - burst->looked_size : 0;
    *burst = (struct burst){
        .looked_ms = now_ms, .looked_size = log_size, .is_on = grown / passed_ms >= GROWTH_PER_MS};
}

bool burst_is_waited_for(const struct burst *burst, uint64_t log_size, uint64_t due_size,
                         uint64_t disk_free)
{
    return burst->is_on && log_size / BURST_LOG_TIMES < due_size &&
           disk_free / BURST_LOG_TIMES > due_size;
}
