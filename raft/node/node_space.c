/* Behaviour on low disk space (rule 8).
 *   free space below        leader                         follower
 *   disk_free_growth_min    rejects growth, steps down     reports it in each response
 *   disk_free_any_min       rejects all writes             reports it in each response
 *   disk_free_any_min / 2                                  also accepts no entries
 * A snapshot is received only if it leaves disk_free_any_min free; otherwise the leader offers it
 * again.
 * One full disk therefore does not stop the cluster. The leader transfers leadership to a voter
 * with space. A follower that accepts no entries still votes and serves reads, and catches up when
 * space is available. Growth is rejected cluster-wide only when at least half of the voters are low
 * on space. The reserve is for the log's own needs and for deletes. */
#include "raft/node/node_parts.h"

bool node_space_short(const struct tt_node *node)
{
    return node->disk_free < node->config.disk_free_growth_min;
}

bool node_space_full(const struct tt_node *node)
{
    return node->disk_free < node->config.disk_free_any_min / 2;
}

/* Reports whether at least half of the voters are low on disk space. */
static bool voters_short(const struct tt_node *node)
{
    size_t count = 0;
    for (size_t i = 0; i < NODE_PEERS_MAX; i++) {
        const struct node_peer *peer = &node->peers[i];
        count += peer->disk_low && tt_membership_is_voter(&node->membership, peer->id);
    }
    return count > 0 && 2 * count >= tt_membership_voter_count(&node->membership);
}

/* Bytes already staged, for this snapshot or the previous one, count as available. */
bool node_space_snapshot(const struct tt_node *node, uint64_t file_size)
{
    uint64_t available =
        node->disk_free + tt_u64_min(node->staged_size, UINT64_MAX - node->disk_free);
    uint64_t reserve = node->config.disk_free_any_min;
    return available >= reserve && available - reserve >= file_size;
}

/* The command is inspected only when space is low. */
int node_space_check(const struct tt_node *node, struct tt_str command)
{
    const struct tt_fsm *fsm = &node->config.fsm;
    if (node->disk_free < node->config.disk_free_any_min) {
        return TT_ENOSPACE;
    }
    bool is_short = node_space_short(node) || voters_short(node);
    return is_short && !fsm->admit_low_space(fsm->ctx, command, node->now_ms) ? TT_ENOSPACE : 0;
}

uint64_t tt_node_successor(const struct tt_node *node)
{
    const struct node_peer *best = NULL;
    if (!node->ready || !node_space_short(node)) {
        return 0;
    }
    for (size_t i = 0; i < NODE_PEERS_MAX; i++) {
        const struct node_peer *peer = &node->peers[i];
        bool is_eligible = tt_membership_is_voter(&node->membership, peer->id) && !peer->disk_low &&
                           peer->matched_term == node->lead_term &&
                           node_peer_recent(node, peer->id);
        if (is_eligible && (!best || peer->matched > best->matched)) {
            best = peer;
        }
    }
    return best ? best->id : 0;
}
