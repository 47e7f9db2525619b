/* Builds the input of tt_node_start from an open log and the newest snapshot. Only configuration
 * entries are read from disk; the log has everything else in memory.
 *
 * Ownership: *ret owns its entries until tt_node_load_fini.
 * Thread: startup; blocks on the disk.
 * Errors: those of the log. */
#ifndef RAFT_NODE_NODE_LOAD_H
#define RAFT_NODE_NODE_LOAD_H

#include "raft/node/node.h"

/* Loads the Raft term, vote and log entries from `wal` into *ret, for tt_node_start. Only
 * configuration entries get their payloads. Copies `snapshot`, whose index is 0 if there is none. A
 * log that has entries but no term yet gets the term of its first entry. */
int tt_node_load(struct tt_wal *wal, const struct tt_node_snapshot *snapshot,
                 struct tt_node_disk *ret, struct tt_err *err) TT_MUST_USE;
/* Frees the loaded entries. Accepts a zeroed struct. */
void tt_node_load_fini(struct tt_node_disk *disk);

#endif
