/* What a disk with little room may and may not stop (rule 8).
 *
 *   free space              of the leader                       of a follower
 *   below the growth mark   refuses growth; another one leads   says so with each answer
 *   below the second mark   refuses everything                  likewise
 *   below half of that                                          takes no entries, but follows on
 *
 * Snapshots are received only while they leave the second mark free: the leader offers them again.
 *
 * So one full disk stops nobody: the leader hands over to a voter with room, and a follower that
 * takes no entries still votes and answers reads, and is fed again when there is room. Only when
 * most voters are short is growth refused by all. What is left below the marks is for the log's own
 * needs and for deletes. */
#include "raft/node/node_parts.h"

bool node_space_short(const struct tt_node *node)
{
    return node->disk_free < node->config.disk_free_growth_min;
}

bool node_space_full(const struct tt_node *node)
{
    return node->disk_free < node->config.disk_free_any_min / 2;
}

/* Most of the voters could not hold what a growing command brings. */
static bool voters_short(const struct tt_node *node)
{
    size_t count = 0;
    for (size_t i = 0; i < NODE_PEERS_MAX; i++) {
        const struct node_peer *peer = &node->peers[i];
        count += peer->disk_low && tt_membership_is_voter(&node->membership, peer->id);
    }
    return count > 0 && 2 * count >= tt_membership_voter_count(&node->membership);
}

/* What lies here of it, or of the one before, is not needed twice. */
bool node_space_snapshot(const struct tt_node *node, uint64_t file_size)
{
    uint64_t room = node->disk_free + tt_u64_min(node->staged_size, UINT64_MAX - node->disk_free);
    uint64_t reserve = node->config.disk_free_any_min;
    return room >= reserve && room - reserve >= file_size;
}

/* The command is looked at only when space is short. */
int node_space_check(const struct tt_node *node, struct tt_str command)
{
    const struct tt_fsm *fsm = &node->config.fsm;
    if (node->disk_free < node->config.disk_free_any_min) {
        return TT_ENOSPACE;
    }
    bool is_short = node_space_short(node) || voters_short(node);
    return is_short && fsm->grows(fsm->ctx, command) ? TT_ENOSPACE : 0;
}

uint64_t tt_node_successor(const struct tt_node *node)
{
    const struct node_peer *best = NULL;
    if (!node->ready || !node_space_short(node)) {
        return 0;
    }
    for (size_t i = 0; i < NODE_PEERS_MAX; i++) {
        const struct node_peer *peer = &node->peers[i];
        bool possible = tt_membership_is_voter(&node->membership, peer->id) && !peer->disk_low &&
                        peer->matched_term == node->lead_term && node_peer_recent(node, peer->id);
        if (possible && (!best || peer->matched > best->matched)) {
            best = peer;
        }
    }
    return best ? best->id : 0;
}
