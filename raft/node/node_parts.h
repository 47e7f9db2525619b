/* Private functions shared by the node's source files.
 *
 * Ownership: as in node.h.
 * Thread: as in node.h.
 * Errors: as in node.h. */
#ifndef RAFT_NODE_NODE_PARTS_H
#define RAFT_NODE_NODE_PARTS_H

#include "raft/node/node_internal.h"

/* ---- node.c ---- */

/* Reports whether the node is running or installing a snapshot. */
bool node_alive(const struct tt_node *node);
/* Reports whether the node is running, installing a snapshot or in NODE_ELECTING. */
bool node_live(const struct tt_node *node);
uint64_t node_now(struct tt_node *node);
void node_fault(struct tt_node *node, const struct tt_err *err);
/* Finds or creates the state of peer `id`, reusing the slot of an idle non-member if necessary.
 * Returns NULL if `id` is 0 or this server, or if the peer table is full. */
struct node_peer *node_peer(struct tt_node *node, uint64_t id);
struct node_peer *node_peer_find(struct tt_node *node, uint64_t id);
/* Reports whether `id` is this server or has sent a frame within two election timeouts. */
bool node_peer_recent(const struct tt_node *node, uint64_t id);
/* Returns the leader's ID, or 0 if it is unknown. */
uint64_t node_leader(struct tt_node *node);
/* Returns the time on libraft's clock, in milliseconds. */
uint64_t node_core_time(const struct tt_node *node);
/* ---- node_election.c ---- */

/* Checks whether an election that was scheduled ahead of the normal timeout is due. If so, advances
 * libraft's clock to its timeout and returns true; the caller must then fire libraft's timer. */
bool node_early_election_tick(struct tt_node *node);
/* Schedules an election ahead of the normal timeout if this server is a voter, to shorten startup.
 * Call it after node_open_core. */
void node_early_election_start(struct tt_node *node);
/* ---- node_start.c ---- */

/* Initialises libraft's core and passes RAFT_START to it. */
void node_open_core(struct tt_node *node);
void node_start_fini(struct tt_node *node);
/* ---- node_step.c ---- */

/* Passes an event to libraft and returns whether it was accepted. libraft may reject only SUBMIT
 * and TRANSFER, with the reason in *ret_rejection; for other events, false means that the node has
 * faulted. */
bool node_step(struct tt_node *node, struct raft_event *event, int *ret_rejection);
bool node_submit(struct tt_node *node, enum raft_entry_type type, struct tt_bytes *payload,
                 uint64_t *ret_index);
/* Updates the node's leadership state after the core has gained or lost leadership. */
void node_settle_leadership(struct tt_node *node);
/* Writes a changed term and vote to the log. Later outgoing messages and completions are delayed
 * until both are durable. */
void node_hard_state(struct tt_node *node, uint64_t term, uint64_t vote);
/* ---- node_log.c ---- */

void node_append(struct tt_node *node, const struct raft_update *update);
void node_log_truncated(struct tt_node *node, uint64_t from);
void node_log_read(struct tt_node *node, uint64_t peer_id, uint64_t first, uint64_t count,
                   uint64_t prev_term);
void node_log_snapshot(struct tt_node *node, const struct tt_node_snapshot *snapshot,
                       uint64_t keep_from, bool install);
void node_log_hard_state(struct tt_node *node, uint64_t term, uint64_t vote);
void node_log_fini(struct tt_node *node);
/* ---- node_config.c ---- */

void node_config_push(struct tt_node *node, uint64_t index, struct tt_bytes *payload);
void node_config_truncate(struct tt_node *node, uint64_t from_index);
void node_config_set(struct tt_node *node, uint64_t index, struct tt_bytes *bytes);
/* Marks the configurations up to `index` as committed and feeds RAFT_CONFIGURATION to the core. */
void node_config_commit(struct tt_node *node, uint64_t index);
void node_config_fini(struct tt_node *node);
/* ---- node_members.c ---- */

/* Returns the member with `id`, or NULL if there is none. */
const struct tt_member *node_member(const struct tt_node *node, uint64_t id);
/* Reports whether the current role of member `id` permits it to send `message` to this server. */
bool node_may_send(const struct tt_node *node, uint64_t id, const Tt__Peer__Message *message);
/* Notifies the transport of the current set of peers. */
void node_members_changed(struct tt_node *node);
/* Records `config`, committed at `index`, as the newest known membership and passes it to the
 * io.committed callback. Returns false if it is invalid or a newer one is known. */
bool node_members_committed(struct tt_node *node, uint64_t index, struct tt_str config);
void node_members_read_info(struct tt_node *node, struct node_peer *peer,
                            const Tt__Peer__MemberInfo *info);
/* Sets info->known_index, and adds the newest committed configuration to `info` if the peer lacks
 * it. Returns the bytes that `info` then points to, which the caller releases, or NULL. */
struct tt_bytes *node_members_fill_info(struct tt_node *node, uint64_t peer_id,
                                        Tt__Peer__MemberInfo *info);
/* ---- node_send.c ---- */

void node_send(struct tt_node *node, uint64_t peer_id, Tt__Peer__Message *message);
/* Sends `message` to a peer, followed in the same frame by `payloads`, whose sizes the message
 * lists. Takes references on the payloads. */
void node_send_with(struct tt_node *node, uint64_t peer_id, Tt__Peer__Message *message,
                    struct tt_bytes *const *payloads, size_t count);
void node_send_raft(struct tt_node *node, const struct raft_message *message);
void node_send_entries(struct tt_node *node, uint64_t peer_id, uint64_t first, uint64_t prev_term,
                       const struct tt_wal_entry *const *entries, size_t count);
void node_out_propose(struct tt_node *node, struct tt_propose_op *op, int code);
void node_out_read(struct tt_node *node, struct tt_read_op *op, int code);
void node_out_change(struct tt_node *node, struct tt_change_op *op, int code);
/* Delivers the queued frames and op completions that were waiting for their term and vote to become
 * durable. With `all`, completes every op and drops every frame. */
void node_out_flush(struct tt_node *node, bool all);
void node_out_drop(struct tt_node *node);
/* ---- node_space.c ---- */

/* Reports whether disk space is so low that commands that grow the store are rejected. */
bool node_space_short(const struct tt_node *node);
/* Reports whether disk space is so low that even the leader's entries are rejected. */
bool node_space_full(const struct tt_node *node);
/* Returns 0 if there is enough disk space to accept `command`, and TT_ENOSPACE otherwise. A command
 * that grows the store is also rejected if peers that are low on space make up at least half of the
 * voters. */
int node_space_check(const struct tt_node *node, struct tt_str command);
/* Reports whether the disk has space for the rest of a snapshot of `file_size` bytes. */
bool node_space_snapshot(const struct tt_node *node, uint64_t file_size);
/* ---- node_marks.c ---- */

void node_marks_attach(struct tt_node *node, uint64_t peer_id, Tt__Peer__Message *message);
/* Detects a rolled-back disk by comparing the term, vote and log position in `message` with earlier
 * reports, and records the sender's values if the check passes. Returns false if the message must
 * be dropped: either the sender has regressed, or this server has, which also faults the node. */
bool node_marks_admit(struct tt_node *node, uint64_t peer_id, const Tt__Peer__Message *message);
/* ---- node_announce.c ---- */

/* Records the highest commit index that was sent to a peer. */
void node_announce_sent(struct tt_node *node, uint64_t peer_id, uint64_t commit);
/* Records that a peer's log matches the leader's up to `last_index`, if `term` is current. */
void node_announce_matched(struct tt_node *node, struct node_peer *peer, uint64_t term,
                           uint64_t last_index);
/* Sends the leader's commit index to the peers that have the committed entry but do not yet know
 * that it is committed. */
void node_announce_turn(struct tt_node *node);
/* ---- node_recv.c ---- */

void node_receive(struct tt_node *node, struct node_peer *peer, const Tt__Peer__Message *message,
                  struct peer_attachment *attachment);
void node_send_info(struct tt_node *node, uint64_t peer_id, bool needs_reply);
/* ---- node_apply.c ---- */

void node_apply(struct tt_node *node);
void node_apply_read_done(struct tt_node *node, const struct tt_wal_entry *entries, size_t count);
void node_hash_received(struct tt_node *node, struct node_peer *peer, uint64_t index,
                        uint64_t hash);
void node_hash_turn(struct tt_node *node);
/* ---- node_snapshot.c, node_stream.c ---- */

void node_snapshot_turn(struct tt_node *node);
bool node_snapshot_busy(const struct tt_node *node);
/* Returns the log size, in bytes, at which the next snapshot is due. */
uint64_t node_snapshot_due_size(const struct tt_node *node);
void node_snapshot_update(struct tt_node *node, const struct raft_update *update);
/* Continues installing a leader's snapshot once the Raft log has durably recorded it. */
void node_snapshot_logged(struct tt_node *node);
void node_snapshot_fini(struct tt_node *node);
/* Passes a received snapshot, which is now complete and durable, to the core. */
void node_snapshot_staged(struct tt_node *node);
/* Starts the snapshot transfer that the core requested for a peer, unless one is in progress. */
void node_snapshot_send(struct tt_node *node, uint64_t peer_id);
void node_snapshot_receive(struct tt_node *node, struct node_peer *peer,
                           const Tt__Peer__Message *message, struct peer_attachment *attachment);
void node_stream_turn(struct tt_node *node);
void node_stream_request(struct tt_node *node, uint64_t peer_id, uint64_t index, uint64_t offset,
                         bool done);
void node_stream_reset(struct node_peer *peer);

#endif
