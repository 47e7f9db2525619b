/* Private functions shared by the node's source files.
 *
 * Ownership: as in node.h.
 * Thread: as in node.h.
 * Errors: as in node.h. */
#ifndef RAFT_NODE_NODE_PARTS_H
#define RAFT_NODE_NODE_PARTS_H

#include "raft/node/node_internal.h"

/* ---- node.c ---- */

/* Reports whether libraft may receive events: the node is running or installing a snapshot. */
bool node_alive(const struct tt_node *node);
/* Reports whether the node has started and has neither faulted nor stopped. Unlike node_alive,
 * includes NODE_ELECTING, in which a sole voter persists its own vote before libraft starts. */
bool node_live(const struct tt_node *node);
uint64_t node_now(struct tt_node *node);
void node_fault(struct tt_node *node, const struct tt_err *err);
/* Finds or creates the state of peer `id`, reusing the slot of an idle non-member if necessary.
 * Returns NULL if `id` is 0 or this server, or if the peer table is full. */
struct node_peer *node_peer(struct tt_node *node, uint64_t id);
struct node_peer *node_peer_find(struct tt_node *node, uint64_t id);
/* Reports whether `id` is this server or has sent a frame within two election timeouts. */
bool node_peer_recent(const struct tt_node *node, uint64_t id);
/* Returns the leader's ID, or 0 if it is unknown or node_alive is false. */
uint64_t node_leader(struct tt_node *node);
/* Returns the time on libraft's clock, in milliseconds: node->now_ms plus the time that early
 * elections have skipped. */
uint64_t node_core_time(const struct tt_node *node);
/* ---- node_election.c ---- */

/* Checks whether an election that was scheduled ahead of the normal timeout is due. If so, advances
 * libraft's clock to its timeout and returns true; the caller must then fire libraft's timer.
 * Cancels the election and returns false if it is no longer needed or has no attempts left. */
bool node_early_election_tick(struct tt_node *node);
/* Schedules an election ahead of the normal timeout if this server is a running voter, to shorten
 * startup. node_open_core calls it. */
void node_early_election_start(struct tt_node *node);
/* ---- node_start.c ---- */

/* Initialises libraft's core from node->start, which it then releases, moves the node to
 * NODE_RUNNING and schedules a voter's early election. A failure faults the node. */
void node_open_core(struct tt_node *node);
void node_start_fini(struct tt_node *node);
/* ---- node_step.c ---- */

/* Passes an event to libraft and handles the resulting writes, messages and commits. Requires
 * node_alive. Returns false if libraft rejects a SUBMIT or TRANSFER, with the reason in
 * *ret_rejection, or if the node has faulted. Any other rejection, or any with a NULL
 * `ret_rejection`, faults the node. */
bool node_step(struct tt_node *node, struct raft_event *event, int *ret_rejection);
bool node_submit(struct tt_node *node, enum raft_entry_type type, struct tt_bytes *payload,
                 uint64_t *ret_index);
/* Aligns the node with libraft's leadership state, if that has changed. A new leader appends a
 * barrier entry; a former leader notifies its pending proposals, reads and membership change. */
void node_settle_leadership(struct tt_node *node);
/* Submits the term and vote to the log, unless both are unchanged. Later outgoing messages and
 * completions are delayed until they are durable. The term must not decrease, and a vote must not
 * change within its term. */
void node_hard_state(struct tt_node *node, uint64_t term, uint64_t vote);
/* ---- node_log.c ---- */

void node_append(struct tt_node *node, const struct raft_update *update);
void node_log_truncated(struct tt_node *node, uint64_t from);
void node_log_read(struct tt_node *node, uint64_t peer_id, uint64_t first, uint64_t count,
                   uint64_t prev_term);
void node_log_snapshot(struct tt_node *node, const struct tt_node_snapshot *snapshot,
                       uint64_t keep_from, bool install);
void node_log_hard_state(struct tt_node *node, uint64_t term, uint64_t vote);
/* Returns the term at `index` in the core's log or snapshot, or 0 if there is none. */
uint64_t node_log_term(const struct tt_node *node, uint64_t index);
void node_log_fini(struct tt_node *node);
/* ---- node_config.c ---- */

void node_config_push(struct tt_node *node, uint64_t index, struct tt_bytes *payload);
void node_config_truncate(struct tt_node *node, uint64_t from_index);
void node_config_set(struct tt_node *node, uint64_t index, struct tt_bytes *bytes);
/* Marks the logged configurations up to `index` as committed, and reports each newly committed one
 * to libraft (RAFT_CONFIGURATION) and, unless a newer one is known, to io.committed and
 * io.peers_changed. Faults the node if libraft rejects one. */
void node_config_commit(struct tt_node *node, uint64_t index);
void node_config_fini(struct tt_node *node);
/* ---- node_members.c ---- */

/* Returns member `id`, with its highest role in the committed configuration and any newer logged or
 * introduced one (node_members.c), or NULL if it is in none of them. */
const struct tt_member *node_member(const struct tt_node *node, uint64_t id);
/* Reports whether member `id` may send `message` to this server. A spare may send only Forward,
 * Change, ReadIndex and MemberInfo, and a non-member nothing. A vote result is allowed only from a
 * voter of the newest configuration in the local log. */
bool node_may_send(const struct tt_node *node, uint64_t id, const Tt__Peer__Message *message);
/* Passes the members of the committed configuration, and of any newer logged or introduced one, to
 * io.peers_changed, and creates their peer state. */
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
/* Queues `message` for a peer until node_out_flush, followed in the same frame by `payloads`, whose
 * sizes the message lists. Adds its own references to the payloads, of which there may be at most
 * PEER_PAYLOADS_MAX. */
void node_send_with(struct tt_node *node, uint64_t peer_id, Tt__Peer__Message *message,
                    struct tt_bytes *const *payloads, size_t count);
void node_send_raft(struct tt_node *node, const struct raft_message *message);
void node_send_entries(struct tt_node *node, uint64_t peer_id, uint64_t first, uint64_t prev_term,
                       const struct tt_wal_entry *const *entries, size_t count);
void node_out_propose(struct tt_node *node, struct tt_propose_op *op, int code);
void node_out_read(struct tt_node *node, struct tt_read_op *op, int code);
void node_out_change(struct tt_node *node, struct tt_change_op *op, int code);
/* Delivers the queued frames and op completions, in order, up to the first whose term and vote are
 * not durable yet. With `all`, delivers every queued completion and drops every frame. */
void node_out_flush(struct tt_node *node, bool all);
void node_out_drop(struct tt_node *node);
/* ---- node_space.c ---- */

/* Reports whether the local free disk space is below disk_free_growth_min, so that commands that
 * grow the store are rejected. */
bool node_space_short(const struct tt_node *node);
/* Reports whether the local free disk space is below half of disk_free_any_min, so that even the
 * leader's entries are rejected. */
bool node_space_full(const struct tt_node *node);
/* Returns 0 if there is enough disk space to accept `command`, and TT_ENOSPACE otherwise. Rejects
 * every command below disk_free_any_min. Rejects one that grows the store if this server is below
 * disk_free_growth_min, or if peers that are low on space make up at least half of the voters. */
int node_space_check(const struct tt_node *node, struct tt_str command);
/* Reports whether receiving a snapshot of `file_size` bytes would leave disk_free_any_min free.
 * Bytes that are already staged count as available. */
bool node_space_snapshot(const struct tt_node *node, uint64_t file_size);
/* ---- node_marks.c ---- */

void node_marks_attach(struct tt_node *node, uint64_t peer_id, Tt__Peer__Message *message);
/* Detects a rolled-back disk by comparing the term, vote and log position in `message` with earlier
 * reports, and records the sender's values if the check passes. Returns false if the message must
 * be dropped: either the sender has regressed (not checked for snapshot chunks), or this server
 * has, or the sender is a leader that lacks a committed entry. The last two fault the node. */
bool node_marks_admit(struct tt_node *node, uint64_t peer_id, const Tt__Peer__Message *message);
/* ---- node_announce.c ---- */

/* Records the highest commit index that was sent to a peer. */
void node_announce_sent(struct tt_node *node, uint64_t peer_id, uint64_t commit);
/* Records that a peer's log matches the leader's up to `last_index`, if `term` is current. Never
 * lowers the index within a term. */
void node_announce_matched(struct tt_node *node, struct node_peer *peer, uint64_t term,
                           uint64_t last_index);
/* Queues the commit index for the peers that have the committed entry but were not yet told that it
 * is committed. Does nothing unless this server is the leader and has that entry cached. */
void node_announce_turn(struct tt_node *node);
/* ---- node_window.c ---- */

/* Returns how many of the `count` log entries that start at the index `first` the leader may send
 * to `peer` now, and records them as sent. `peer` is NULL if the peer is unknown. */
size_t node_window_take(struct tt_node *node, struct node_peer *peer, uint64_t first, size_t count);
/* Records the sizes of the entries that were sent to `peer`, which may be NULL. */
void node_window_sent(struct node_peer *peer, const struct tt_wal_entry *const *entries,
                      size_t count);
/* Sets the core's limit on the unacknowledged entries per follower. Call it before each step. Does
 * nothing unless this server is the leader. */
void node_window_update(struct tt_node *node);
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
/* Returns the log growth, in bytes, after which the next snapshot is due: the larger of
 * snapshot_log_size_min and half the size of the newest snapshot file. */
uint64_t node_snapshot_due_size(const struct tt_node *node);
void node_snapshot_update(struct tt_node *node, const struct raft_update *update);
/* Records that the Raft log has durably recorded the leader's snapshot, and finishes the install if
 * the state machine is restored too. Does nothing unless the node is installing. */
void node_snapshot_logged(struct tt_node *node);
void node_snapshot_fini(struct tt_node *node);
/* Passes the received snapshot (node->staging), which is now complete and durable, to libraft. If
 * libraft does not install it, tells the sender that the transfer is done. */
void node_snapshot_staged(struct tt_node *node);
/* Starts a snapshot transfer by offering the newest snapshot to a peer, as libraft requested. Does
 * nothing if there is no snapshot or a transfer to that peer is in progress. */
void node_snapshot_send(struct tt_node *node, uint64_t peer_id);
void node_snapshot_receive(struct tt_node *node, struct node_peer *peer,
                           const Tt__Peer__Message *message, struct peer_attachment *attachment);
void node_stream_turn(struct tt_node *node);
void node_stream_request(struct tt_node *node, uint64_t peer_id, uint64_t index, uint64_t offset,
                         bool done);
void node_stream_reset(struct node_peer *peer);

#endif
