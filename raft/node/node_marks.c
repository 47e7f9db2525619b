/* Members that have forgotten (marks.h).
 *
 * Every frame says how far its sender is: its ballot (term and vote), the end of what is durable of
 * its log, and how much of that is committed; and how far it has heard the receiver to be. None of
 * these is ever more than what the sender will still have after a crash: frames wait for the hard
 * state (rule 6), and committed entries are never truncated. So two things cannot be, unless a disk
 * was put back to an older state:
 *
 *   a sender whose ballot or log ends below its own mark → the frame is dropped: its vote may be a
 *     second one, its acknowledgement worth nothing. A frame that others have overtaken looks the
 *     same, and may be lost as well. Pieces of snapshots travel beside the others and are let in.
 *   a peer who has heard more of us than we have → this server ends itself, with what to do.
 *
 * The second also finds a machine that was set back together with its memory. What a member did in
 * the last moments before only those know who heard it then: see docs/ops/recovery.md. */
#include "raft/node/node_parts.h"

#include <inttypes.h>

static uint64_t ballot(const struct tt_node *node)
{
    return 2 * node->hard_term + (node->hard_vote != 0);
}

/* While a snapshot is being installed the core has no log; the disk still has the old one. */
static void look(struct tt_node *node)
{
    if (tt_sm_state(&node->sm) == NODE_RUNNING) {
        node->own_stored = node->raft.last_stored;
        node->own_kept =
            tt_u64_max(node->own_kept, tt_u64_min(node->commit_index, node->own_stored));
    }
}

void node_marks_tell(struct tt_node *node, uint64_t peer_id, Tt__Peer__Message *message)
{
    const struct tt_mark *mark = tt_marks_find(&node->marks, peer_id);
    look(node);
    message->ballot = ballot(node);
    message->stored = node->own_stored;
    message->kept = node->own_kept;
    message->observed_ballot = mark ? mark->ballot : 0;
    message->observed_kept = mark ? mark->index : 0;
}

static void end_forgetful(struct tt_node *node, uint64_t peer_id, const Tt__Peer__Message *message)
{
    struct tt_err err;
    tt_err_init(&err);
    (void)TT_FAIL(&err, TT_ECONFLICT,
                  "this data directory is an older copy: it ends at entry %" PRIu64
                  " of term %" PRIu64 ", member %" PRIu64 " has heard %" PRIu64 " of term %" PRIu64
                  "; put the newest back, or remove %s, empty the directory and add it anew "
                  "(docs/ops/recovery.md)",
                  node->own_stored, node->hard_term, peer_id, message->observed_kept,
                  message->observed_ballot / 2, node->config.name);
    node_fault(node, &err);
}

/* Less than was heard before. Pieces of snapshots travel beside the other frames. */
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
    bool look_away = NODE_FAULT(node, old_disk_unseen);
    look(node);
    if (!look_away &&
        (message->observed_ballot > ballot(node) || message->observed_kept > node->own_stored)) {
        end_forgetful(node, peer_id, message);
        return false;
    }
    if (!look_away && is_behind(tt_marks_find(&node->marks, peer_id), message)) {
        return false;
    }
    const struct tt_mark now = {peer_id, message->ballot, message->kept};
    tt_marks_raise(&node->marks, &now, is_member, node);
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
