/* Detects members whose disk was rolled back (marks.h).
 * Every frame carries the sender's ballot (term and vote), its last durable index and the committed
 * part of that, plus its watermark for the receiver. All of these survive a crash, because frames
 * wait for the hard state (rule 6) and committed entries are never truncated. Two cases therefore
 * indicate a rollback:
 * - The sender's ballot or log is below its own watermark. The frame is dropped, because its vote
 *   may be a second one and its acknowledgement is unreliable. A reordered frame looks identical
 *   and is safe to drop. Snapshot chunks use a separate channel and are exempt.
 * - A peer's watermark for this server is ahead of the local state. This server stops and reports
 *   the remedy. This also detects a machine that was reverted together with its memory.
 * Only peers that received a member's last frames know of its last actions. While they are down,
 * the member can help to elect a leader that lacks committed entries, which Raft otherwise rules
 * out (Leader Completeness; dissertation, 3.6). A server that has those entries stops instead of
 * following that leader, so that its copy survives (docs/adr/0842). */
#include "raft/node/node_parts.h"

#include <inttypes.h>

static uint64_t ballot(const struct tt_node *node)
{
    return 2 * node->hard_term + (node->hard_vote != 0);
}

/* Returns the ID of the election that began `term`, or 0 if it is unknown. */
static uint64_t election_id_of(const struct tt_node *node, uint64_t term)
{
    if (term == node->own_election.term) {
        return node->own_election.id;
    }
    return term == node->peer_election.term ? node->peer_election.id : 0;
}

/* Updates the indexes reported to peers. Keeps the old values during a snapshot install, when the
 * core has no log but the disk still has the old one. */
static void refresh_own_indexes(struct tt_node *node)
{
    if (tt_sm_state(&node->sm) != NODE_RUNNING) {
        return;
    }
    node->own_stored = node->raft.last_stored;
    uint64_t index = tt_u64_min(node->commit_index, node->own_stored);
    /* Waits for the term: after a restart in an earlier one, a deposed leader would conflict. */
    if (index > node->marks.committed.index && node->hold_done == node->hold_seq) {
        node->marks.committed =
            (struct tt_commit_mark){index, election_id_of(node, node_log_term(node, index))};
    }
}

/* Returns the ID of the election that made this server the leader, or 0 if it is not the leader.
 * The ID derives from the clocks, because a reverted machine can repeat its random numbers. */
static uint64_t own_election_id(struct tt_node *node)
{
    if (raft_state(&node->raft) != RAFT_LEADER) {
        return 0;
    }
    if (node->own_election.term != node->hard_term) {
        const struct tt_clock *clock = node->config.clock;
        uint64_t id = (tt_clock_wall_ms(clock) << 20) ^ tt_clock_ns(clock) ^ node->config.id;
        node->own_election = (struct tt_election){node->hard_term, id};
    }
    return node->own_election.id;
}

void node_marks_attach(struct tt_node *node, uint64_t peer_id, Tt__Peer__Message *message)
{
    const struct tt_mark *mark = tt_marks_find(&node->marks, peer_id);
    message->election_id = own_election_id(node);
    refresh_own_indexes(node);
    message->ballot = ballot(node);
    message->stored = node->own_stored;
    message->kept = node->marks.committed.index;
    message->observed_ballot = mark ? mark->ballot : 0;
    message->observed_kept = mark ? mark->index : 0;
}

static void fail_rolled_back(struct tt_node *node, uint64_t peer_id,
                             const Tt__Peer__Message *message)
{
    struct tt_err err;
    tt_err_init(&err);
    (void)TT_FAIL(&err, TT_ECONFLICT,
                  "stale data directory: it ends at entry %" PRIu64 " of term %" PRIu64
                  ", but member %" PRIu64 " has seen %" PRIu64 " of term %" PRIu64
                  "; restore the newest copy, or remove %s, empty the directory and re-add it "
                  "(docs/ops/recovery.md)",
                  node->own_stored, node->hard_term, peer_id, message->observed_kept,
                  message->observed_ballot / 2, node->config.name);
    node_fault(node, &err);
}

/* Reports whether the frame is below the sender's watermark. Snapshot chunks use a separate channel
 * and are exempt. */
static bool is_behind(const struct tt_mark *mark, const Tt__Peer__Message *message)
{
    return mark && message->body_case != TT__PEER__MESSAGE__BODY_SNAPSHOT_PIECE &&
           (message->ballot < mark->ballot || message->stored < mark->index);
}

/* Reports whether a log that has an entry of `term` at `index` must lack a committed entry of the
 * local log. Terms never decrease within a log, which also decides for compacted entries. */
static bool entry_conflicts(const struct tt_node *node, uint64_t index, uint64_t term)
{
    uint64_t commit_index = node->marks.committed.index;
    uint64_t commit_term = node_log_term(node, commit_index);
    if (index > commit_index) {
        return term < commit_term;
    }
    uint64_t local_term = node_log_term(node, index);
    return local_term != 0 ? term != local_term : term > commit_term;
}

/* Reports whether the term of the last committed entry was won a second time, possibly by the same
 * server. The two leaders' entries then differ although their indexes and terms are equal. */
static bool is_repeated_term(const struct tt_node *node, uint64_t term, uint64_t election_id)
{
    const struct tt_commit_mark *committed = &node->marks.committed;
    return election_id != 0 && committed->election_id != 0 &&
           election_id != committed->election_id && term == node_log_term(node, committed->index);
}

/* Reports whether the leader's log lacks a committed entry of the local log. The leader of an
 * earlier term may have entries that will be replaced, so only its committed ones are compared. */
static bool entries_conflict(const struct tt_node *node, const Tt__Peer__AppendEntries *append)
{
    uint64_t last = append->term < node->hard_term ? append->leader_commit : UINT64_MAX;
    for (size_t i = 0; i <= append->n_entries && append->prev_log_index + i <= last; i++) {
        uint64_t term = i > 0 ? append->entries[i - 1]->term : append->prev_log_term;
        if (entry_conflicts(node, append->prev_log_index + i, term)) {
            return true;
        }
    }
    return false;
}

/* Reports whether `message` comes from a leader whose history differs from the committed one.
 * Returns false while a snapshot has replaced the marked entry, whose term is then unknown. */
static bool is_diverged_leader(const struct tt_node *node, const Tt__Peer__Message *message)
{
    if (tt_sm_state(&node->sm) != NODE_RUNNING ||
        node_log_term(node, node->marks.committed.index) == 0) {
        return false;
    }
    if (is_repeated_term(node, message->ballot / 2, message->election_id)) {
        return true;
    }
    if (message->body_case == TT__PEER__MESSAGE__BODY_SNAPSHOT_OFFER) {
        const Tt__Peer__Snapshot *snapshot = message->snapshot_offer->snapshot;
        return entry_conflicts(node, snapshot->index, snapshot->term);
    }
    return message->body_case == TT__PEER__MESSAGE__BODY_APPEND_ENTRIES &&
           entries_conflict(node, message->append_entries);
}

static void fail_diverged_log(struct tt_node *node, uint64_t peer_id)
{
    struct tt_err err;
    tt_err_init(&err);
    node->marks.diverged_from = peer_id;
    (void)TT_FAIL(&err, TT_ECONFLICT, "the leader %s lacks committed writes of this server",
                  node_member(node, peer_id)->name);
    node_fault(node, &err);
}

static bool is_member(const void *ctx, uint64_t member_id)
{
    return node_member(ctx, member_id) != NULL;
}

bool node_marks_admit(struct tt_node *node, uint64_t peer_id, const Tt__Peer__Message *message)
{
    bool skip_checks = NODE_FAULT(node, old_disk_unseen);
    refresh_own_indexes(node);
    if (!skip_checks &&
        (message->observed_ballot > ballot(node) || message->observed_kept > node->own_stored)) {
        fail_rolled_back(node, peer_id, message);
        return false;
    }
    if (!skip_checks && is_behind(tt_marks_find(&node->marks, peer_id), message)) {
        return false;
    }
    if (!skip_checks && is_diverged_leader(node, message)) {
        fail_diverged_log(node, peer_id);
        return false;
    }
    if (message->election_id != 0 && message->ballot / 2 >= node->hard_term) {
        node->peer_election = (struct tt_election){message->ballot / 2, message->election_id};
    }
    const struct tt_mark reported = {peer_id, message->ballot, message->kept};
    tt_marks_raise(&node->marks, &reported, is_member, node);
    return true;
}

void tt_node_set_marks(struct tt_node *node, const struct tt_marks *marks)
{
    TT_ASSERT(tt_sm_state(&node->sm) == NODE_NEW);
    node->marks = *marks;
}

const struct tt_marks *tt_node_marks(const struct tt_node *node)
{
    return &node->marks;
}
