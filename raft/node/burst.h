/* A burst: the log grows so fast that those who write need the processor.
 *
 * A snapshot that is begun then gets hardly any of it, and as long as it lasts it holds what is
 * replaced meanwhile: nearly every object is there twice. So it waits for the end of the burst
 * while the log has room (docs/adr/0016).
 * Ownership: a value. Thread: the node's. Errors: none. Pure: time comes in. */
#ifndef RAFT_NODE_BURST_H
#define RAFT_NODE_BURST_H

#include <stdbool.h>
#include <stdint.h>

enum { BURST_LOG_TIMES = 4 /* so many times what makes a snapshot due is room enough to wait */ };

struct burst {
    uint64_t looked_ms;   /* when the growth was measured last */
    uint64_t looked_size; /* of the log, then */
    bool is_on;           /* as it came out */
};
/* To be told often; measures once a second. log_size: bytes since the last snapshot. */
void burst_see(struct burst *burst, uint64_t now_ms, uint64_t log_size);
/* due_size: bytes of log that make a snapshot due. disk_free: bytes, for what may come. */
bool burst_is_waited_for(const struct burst *burst, uint64_t log_size, uint64_t due_size,
                         uint64_t disk_free);

#endif
