/* Starts an election before the timeout: when the leader's process is known to have exited, or when
 * a server has just started and finds no leader (most likely because all servers restarted).
 * A killed process refuses connections within milliseconds, but the election timeout is 0.5 to 1 s,
 * and the slower of two followers decides, because a follower rejects pre-votes until its own timer
 * has fired (rule 11). libraft's core has no input for a lost leader, so this module advances the
 * core's clock to its timeout. Safety never depends on time, and pre-vote keeps a mistaken server
 * from disrupting the others.
 *   leader refuses connections → wait (by rank) → fire the timer → candidate
 *   → leader, follower, or retry after a random delay
 * After EARLY_TRIES attempts, the normal timer takes over.
 * Simultaneous candidates would split the vote and lose a full timeout. The remaining voters
 * therefore start in rank order, EARLY_TURN_MS apart, which is longer than a vote takes. An earlier
 * voter whose attempt failed is a candidate by then and grants its vote. */
#include "raft/node/node_parts.h"

#include "base/log.h"

enum {
    EARLY_START_MS = 100, /* after a start: time to connect and receive a heartbeat */
    EARLY_GRACE_MS = 10,  /* added to the heartbeat interval */
    EARLY_TURN_MS = 60,
    EARLY_JITTER_MS = 15,
    EARLY_TRIES = 3,
    EARLY_RETRY_MS = 120
};

/* Returns the number of voters, excluding the leader, that rank before this server. */
static uint64_t rank_of(const struct tt_node *node, uint64_t leader_id)
{
    uint64_t before = 0;
    for (size_t i = 0; i < node->membership.count; i++) {
        const struct tt_member *member = &node->membership.members[i];
        before += member->role == TT_ROLE_VOTER && member->id != leader_id &&
                  member->id < node->config.id;
    }
    return before;
}

/* Schedules an early election. `leader_id` is the unresponsive leader, or 0 if none is known. */
static void begin(struct tt_node *node, uint64_t leader_id, uint64_t delay_ms)
{
    node->early.leader_id = leader_id;
    node->early.since_ms = node->now_ms;
    node->early.tries = EARLY_TRIES;
    node->early.at_ms = node->now_ms + delay_ms + rank_of(node, leader_id) * EARLY_TURN_MS +
                        tt_rng_below(&node->rng, EARLY_JITTER_MS);
}

void node_early_election_start(struct tt_node *node)
{
    if (node_alive(node) && tt_membership_is_voter(&node->membership, node->config.id)) {
        begin(node, 0, EARLY_START_MS);
    }
}

void tt_node_peer_absent(struct tt_node *node, uint64_t peer_id)
{
    (void)node_now(node);
    bool follows = node_alive(node) && raft_state(&node->raft) == RAFT_FOLLOWER && peer_id != 0 &&
                   node_leader(node) == peer_id;
    if (!follows || node->early.at_ms != 0 ||
        !tt_membership_is_voter(&node->membership, node->config.id)) {
        return;
    }
    TT_LOG(TT_LOG_INFO, "raft", "the leader's process has exited", TT_F_U64("peer", peer_id));
    /* Give a leader that is still alive time to send its next heartbeat. */
    begin(node, peer_id, node->config.heartbeat_ms + EARLY_GRACE_MS);
}

/* Reports whether the early election is unnecessary: a leader exists, this server has voted for
 * another, or the old leader has responded. */
static bool is_resolved(struct tt_node *node)
{
    uint64_t leader_id = node->early.leader_id;
    const struct node_peer *peer = leader_id != 0 ? node_peer_find(node, leader_id) : NULL;
    enum raft_state state = raft_state(&node->raft);
    bool waits =
        state == RAFT_CANDIDATE || (state == RAFT_FOLLOWER && node_leader(node) == leader_id);
    return !waits || (peer != NULL && peer->last_contact_ms > node->early.since_ms);
}

bool node_early_election_tick(struct tt_node *node)
{
    struct node_early_election *early = &node->early;
    if (early->at_ms == 0 || node->now_ms < early->at_ms) {
        return false;
    }
    early->at_ms = 0;
    if (is_resolved(node) || early->tries == 0) {
        return false;
    }
    early->tries--;
    early->at_ms = node->now_ms + EARLY_RETRY_MS + tt_rng_below(&node->rng, EARLY_RETRY_MS);
    uint64_t due_ms = raft_timeout(&node->raft);
    if (due_ms > node_core_time(node)) {
        node->core_ahead_ms += due_ms - node_core_time(node);
    }
    return true;
}
