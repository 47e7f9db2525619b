/* The peer directory: records the data directory that each member had when this server first
 * connected with it. It is stored in DIR/member/peers.
 * A member that has lost its state must never return under its old ID, because it would vote twice
 * in a term, and without entries that it has acknowledged. Every data directory has a random
 * incarnation (datadir.h), which members send in the hello (transport_frame.h). A server durably
 * records a peer's incarnation before accepting anything from it, and afterwards rejects any other
 * incarnation for that ID.
 *
 * Ownership: borrows `disk` and copies `dir`.
 * Thread: one at a time (the transport's).
 * Errors: TT_ECORRUPT from open; TT_ECONFLICT from register for a different incarnation; otherwise
 * the disk's errors. */
#ifndef RAFT_TRANSPORT_PEER_DIRECTORY_H
#define RAFT_TRANSPORT_PEER_DIRECTORY_H

#include "base/mem.h"
#include "raft/storage/disk.h"

/* Capacity. When it is reached, the smallest ID is evicted. */
enum { TT_PEER_DIRECTORY_ENTRIES_MAX = 256 };

struct tt_peer_directory;
/* Loads the peers' recorded incarnations from the member directory `dir` into *ret_peers, which the
 * caller frees. The result is empty if the file is missing or has another cluster ID (member IDs
 * restart after a recovery). `cluster_id` must be shorter than 40 bytes. */
int tt_peer_directory_open(const struct tt_disk *disk, const char *dir, const char *cluster_id,
                           struct tt_peer_directory **ret_peers, struct tt_err *err) TT_MUST_USE;
void tt_peer_directory_free(struct tt_peer_directory *peers);
TT_DEFINE_AUTO(tt_peer_directory)
/* Returns the recorded incarnation of a member (the random ID of its data directory), or 0 if there
 * is none. */
uint64_t tt_peer_directory_get(const struct tt_peer_directory *peers, uint64_t member_id);
/* Checks that a member still has the same `incarnation`, the random ID of its data directory.
 * Returns TT_ECONFLICT if it differs from the record, because the member has lost its state, and
 * TT_EPROTO if it is 0. Records it durably if the member is new; only that case blocks on the
 * disk. */
int tt_peer_directory_register(struct tt_peer_directory *peers, uint64_t member_id,
                               uint64_t incarnation, struct tt_err *err) TT_MUST_USE;

#endif
