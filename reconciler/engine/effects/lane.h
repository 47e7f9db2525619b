/* A lane is the fair queue of one effect class. It limits concurrent calls in total and per
 * namespace and serves namespaces round-robin, so hung targets delay only their own namespace.
 *
 * Ownership: the caller owns the entries and embeds them in its own structs.
 * Thread: one.
 * Errors: lane_join returns false if the lane or the namespace has too many entries. */
#ifndef RECONCILER_ENGINE_EFFECTS_LANE_H
#define RECONCILER_ENGINE_EFFECTS_LANE_H

#include "base/map.h"
#include "base/queue.h"

enum { LANE_SHARE_ENTRIES_MAX = 1024 };

struct lane_share; /* the queue of one namespace */
struct lane {
    struct tt_map *shares; /* owned; namespace to share */
    struct tt_list ready;  /* shares that can start an entry, round-robin */
    size_t count;          /* all entries */
    size_t entries_max;    /* limit of `count` */
    uint32_t running;      /* entries taken and not ended */
    uint32_t running_max;  /* limit of `running` */
    uint32_t share_max;    /* running entries per namespace */
    size_t share_size_max; /* bytes at which a namespace starts no further entry; may be changed */
};
struct lane_entry {
    struct tt_list link;      /* in its share while waiting */
    struct lane_share *share; /* set from lane_join to lane_leave */
    size_t size;              /* from lane_charge */
    bool is_running;          /* taken and not ended */
};

/* Initializes a fair queue for up to entries_max entries, of which running_max may run at once, and
 * share_max per namespace. The last two must not be 0. */
void lane_init(struct lane *lane, size_t entries_max, uint32_t running_max, uint32_t share_max);
/* Frees the memory of a lane (a fair queue), which must be empty. */
void lane_fini(struct lane *lane);
/* Registers `entry` with the fair queue under the namespace `ns`, without queuing it yet. Returns
 * false if the queue or the namespace has too many entries. */
bool lane_join(struct lane *lane, struct lane_entry *entry, struct tt_str ns);
/* Removes the entry from its fair queue, whether it is idle, waiting or running. */
void lane_leave(struct lane_entry *entry);
/* Queues a registered entry behind the other waiting entries of its namespace. The entry must be
 * neither waiting nor running. */
void lane_enqueue(struct lane_entry *entry);
/* Dequeues the next waiting entry, serving namespaces round-robin, and marks it as running. Returns
 * NULL if none is waiting or the concurrency limits are reached. */
struct lane_entry *lane_take(struct lane *lane);
/* Records that an entry holds `size` bytes until it leaves the fair queue or is queued again. */
void lane_charge(struct lane_entry *entry, size_t size);
/* Marks a running entry as no longer running, which frees its concurrency slot. The entry stays
 * registered with the queue. */
void lane_release(struct lane_entry *entry);

#endif
