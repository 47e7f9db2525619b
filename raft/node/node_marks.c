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
 * Only peers that received a member's last frames know of its last actions; see
 * docs/ops/recovery.md. */
#include "raft/node/node_parts.h"

#include <inttypes.h>

static uint64_t ballot(const struct tt_node *node)
{
    return 2 * node->hard_term + (node->hard_vote != 0);
}

/* Updates the indexes reported to peers. Keeps the old values during a snapshot install, when the
 * core has no log but the disk still has the old one. */
static void refresh_own_indexes(struct tt_node *node)
{
    if (tt_sm_state(&node->sm) == NODE_RUNNING) {
        node->own_stored = node->raft.last_stored;
        node->own_committed =
            tt_u64_max(node->own_committed, tt_u64_min(node->commit_index, node->own_stored));
    }
}

void node_marks_attach(struct tt_node *node, uint64_t peer_id, Tt__Peer__Message *message)
{
    const struct tt_mark *mark = tt_marks_find(&node->marks, peer_id);
    refresh_own_indexes(node);
    message->ballot = ballot(node);
    message->stored = node->own_stored;
    message->kept = node->own_committed;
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
