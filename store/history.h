/* The change history since the compaction revision. Each change has the new and the previous item.
 * Revisions are consecutive, so chunk n holds the fixed range that starts at n *
 * STORE_CHUNK_CHANGES, and seeking is O(1). The directory is an array of chunks. The writer appends
 * beyond what any published version reads, and replaces the directory when it is full. Chunks and
 * directories are retired to the lineage, like tree nodes.
 *
 * Ownership: a chunk owns the previous items, which it takes over from the tree. It borrows the new
 * items: each stays in the tree until a later change owns it, and that change is compacted later.
 * Thread: the writer appends; a published version reads only up to its own revision.
 * Errors: none. */
#ifndef STORE_HISTORY_H
#define STORE_HISTORY_H

#include "store/tree.h"

enum { STORE_CHUNK_CHANGES = 256, STORE_HISTORY_OVERHEAD = 96 };

struct store_change {
    const struct tt_item *item; /* NULL: delete; borrowed */
    struct store_item *prev;    /* NULL: create; owned */
};
struct store_chunk {
    struct store_node node; /* must be first; retired at compaction */
    uint64_t number;        /* first revision is number * STORE_CHUNK_CHANGES */
    uint32_t first;         /* writer only; the chunk owns the changes [first, end) */
    uint32_t end;           /* writer only; readers use their version's revision */
    uint64_t time_ms;       /* leader time of the newest change; writer only */
    /* [i] is revision number * STORE_CHUNK_CHANGES + i */
    struct store_change changes[STORE_CHUNK_CHANGES];
};
struct store_directory {
    struct store_node node; /* must be first; retired when replaced */
    uint64_t first_number;  /* chunk number of chunks[0] */
    size_t capacity;        /* length of `chunks`; fixed */
    /* by number; NULL after the newest, dangling where fully compacted */
    struct store_chunk *chunks[];
};
/* Copied into each version. */
struct store_history {
    struct store_directory *directory; /* NULL before the first change */
    uint64_t compacted;                /* changes up to and including this revision are dropped */
    uint64_t revision;                 /* newest change; equals `compacted` if empty */
};

/* Records a change to one key as revision history->revision + 1. `item` is the new item (NULL for a
 * delete) and `prev` the one that it replaced in the tree (NULL for a create); the history takes
 * ownership of `prev`. `time_ms` is the Raft leader's time of the change, in Unix milliseconds; it
 * determines when the change is old enough to compact. */
void store_history_append(struct store_history *history, struct store_tree_writer *writer,
                          const struct tt_item *item, struct store_item *prev, uint64_t time_ms);
/* Drops the changes up to and including `revision`, where compacted < revision <=
 * history->revision, and retires their previous items. Returns the sum of
 * store_history_bytes over the dropped changes. */
uint64_t store_history_compact(struct store_history *history, struct store_tree_writer *writer,
                               uint64_t revision);
/* Drops all changes and advances to `revision`, which must not be below the newest one; the next
 * change gets revision + 1. Returns the number of bytes released. */
uint64_t store_history_leap(struct store_history *history, struct store_tree_writer *writer,
                            uint64_t revision);
/* Returns the change recorded at `revision`, which must exist and not be compacted. */
const struct store_change *store_history_get(const struct store_history *history,
                                             uint64_t revision);
/* Returns the chunk (a block of consecutive changes) that contains `revision`, which must exist and
 * not be compacted. */
struct store_chunk *store_history_chunk(const struct store_history *history, uint64_t revision);
/* Returns how many bytes a change counts towards the history's size limit: STORE_HISTORY_OVERHEAD
 * plus the key and value size of `prev`, the item that it replaced (NULL for a create). */
uint64_t store_history_bytes(const struct store_item *prev);
/* Adds all of the history's memory (its chunks of changes and their directory) to `list`, to be
 * freed later. */
void store_history_collect(const struct store_history *history, struct store_garbage_list *list);
/* Returns the revision to compact to, or history->compacted if no compaction is needed; changes
 * nothing. Selects changes up to the revision `last`, oldest first, while the selected ones total
 * less than `bytes_over` bytes or the newest change in the next one's chunk is older than
 * `time_ms_min` (leader time, in Unix milliseconds). One chunk of large objects can be the entire
 * history, so selecting whole chunks would end every watch that is slightly behind. */
uint64_t store_history_due(const struct store_history *history, uint64_t bytes_over,
                           uint64_t time_ms_min, uint64_t last);

#endif
