/* Adapts the store to the node's state machine interface.
 * The store needs a strictly increasing number per command, but an entry holds several commands. A
 * command's number therefore combines the entry's index with its position in the entry
 * (tt_node_store_sequence). tt_version_index returns such a number.
 *
 * Ownership: the tt_fsm borrows the adapter, which borrows the store.
 * Thread: core, which is the store's writer.
 * Errors: those of the store. */
#ifndef RAFT_NODE_NODE_STORE_H
#define RAFT_NODE_NODE_STORE_H

#include "raft/node/node.h"
#include "store/write_rate.h"

enum { TT_NODE_STORE_POSITION_BITS = 12 };

struct tt_node_store {
    struct tt_store *store;        /* the store that commands are currently applied to */
    tt_write_meter_fn *meter;      /* selects a bucket while disk space is low; may be NULL */
    struct tt_write_rate *buckets; /* owned */
};
void tt_node_store_init(struct tt_node_store *adapter, struct tt_store *store,
                        tt_write_meter_fn *meter);
void tt_node_store_fini(struct tt_node_store *adapter);
struct tt_fsm tt_node_store_fsm(struct tt_node_store *adapter);

/* Builds the payload of a log entry that holds only a copy of `command`, which must not be empty.
 * The caller releases it with tt_bytes_unref. */
struct tt_bytes *tt_node_store_entry(struct tt_str command);

static inline uint64_t tt_node_store_sequence(uint64_t index, uint32_t position)
{
    return index << TT_NODE_STORE_POSITION_BITS | position;
}
static inline uint64_t tt_node_store_index(uint64_t sequence)
{
    return sequence >> TT_NODE_STORE_POSITION_BITS;
}

#endif
