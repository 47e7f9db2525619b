/* Determines the store's limits (docs/ops/capacity.md). Each server derives its own from its memory
 * or its options and publishes them in a row. Every member holds all data, so the smallest limit
 * among the members applies to all of them.
 *
 * Ownership: embedded in the server; borrows the options and the replica.
 * Thread: the main loop, except for server_limits_write_metrics.
 * Errors: none; a failed proposal is repeated at the next tick. */
#ifndef SERVER_LIMITS_H
#define SERVER_LIMITS_H

#include <stdatomic.h>

#include "raft/replica.h"
#include "server/server_options.h"
#include "store/usage.h"

struct server_limits {
    const struct server_options *options;
    struct tt_replica *replica;
    struct tt_headroom *headroom; /* owned; follows the memory limit */
    struct tt_store_limits own;   /* what this server can hold */
    uint64_t cgroup_memory;       /* bytes when the cgroup was last readable; 0: never */
    uint64_t disk_size;           /* bytes of the data file system; 0: unknown */
    _Atomic uint64_t free_inodes; /* UINT64_MAX: unknown, or unlimited as on Btrfs */
    atomic_bool has_memory_error; /* the limit or the usage could not be read */
    uint64_t measure_ms;          /* monotonic; when to read the memory limit again */
    struct tt_propose_op op;      /* updates the rows; valid while is_proposing */
    bool is_proposing;
    bool is_warned; /* the store was above the warning threshold at the last tick */
};
/* Initializes `limits`, derives this server's limits from its options and its physical or cgroup
 * memory, whichever is smaller, and applies them to the local store. */
void server_limits_init(struct server_limits *limits, const struct server_options *options,
                        struct tt_replica *replica);
/* Publishes this server's limits if they changed, and applies the smallest of all members. The
 * outcome of a proposal is delivered to `reply`. Also rereads the memory limit periodically, and
 * logs a warning when the store approaches its limit. */
void server_limits_tick(struct server_limits *limits, struct tt_mailbox *reply);
void server_limits_fini(struct server_limits *limits);
/* Writes the metrics of the store, the headroom and the inodes. Any thread may call it. */
void server_limits_write_metrics(const struct server_limits *limits, struct tt_buf *buf);

/* Returns the smallest memory limit, in bytes, of this process's cgroup (v1 or v2) and its
 * ancestors, or UINT64_MAX if there is none. `root` is prepended to /proc and /sys. *ret_is_known
 * is false if hidden or unreadable files may hold a smaller limit. */
uint64_t server_cgroup_memory(const char *root, bool *ret_is_known);
/* Returns the smaller of the physical memory and server_cgroup_memory(root). */
uint64_t server_memory(const char *root);
/* Returns `configured` with defaults for its zero members. The total defaults to a third of the
 * `memory` bytes beyond 64 MiB, but at least 8 MiB. The limit per namespace defaults to a quarter
 * of the total, but at most 128 MiB. It also does not exceed 1/128 of `disk_size`, or 32 MiB if
 * that is more. A `disk_size` of 0 is unknown. */
struct tt_store_limits server_limits_for(uint64_t memory, uint64_t disk_size,
                                         struct tt_store_limits configured);

#endif
