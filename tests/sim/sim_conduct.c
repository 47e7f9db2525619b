/* Checks three protocol invariants:
 *
 * - While a quorum follows a leader, a server starts a term only after a quorum of its own voters
 *   granted a pre-vote, or after a leadership transfer. Pre-votes are read from the frames. Like
 *   the core, the check also counts a late response for the previous term. The core requests
 *   pre-votes only once, so a candidate that won them keeps incrementing its term until it becomes
 *   leader or follower.
 * - A snapshot is not offered to a peer again while its chunks are in transit.
 * - A snapshot starts only when the log's newest configuration is committed and included in it. */
#include "tests/sim/sim_conduct.h"

#include <inttypes.h>

#include "tests/sim/sim_check.h"

struct candidate {
    uint64_t id;                         /* server ID, because slots are reused */
    uint64_t candidacy_term;             /* term of its current candidacy, or 0 */
    uint64_t transfer_term;              /* newest term whose leader transferred to it */
    uint64_t pre_votes[SIM_SERVERS_MAX]; /* by slot: newest term with a granted pre-vote */
};
struct sim_conduct {
    struct candidate candidates[SIM_SERVERS_MAX]; /* by slot */
};

static struct candidate *candidate_of(struct sim *sim, const struct sim_server *server)
{
    if (!sim->conduct) {
        sim->conduct = TT_NEW(struct sim_conduct);
    }
    struct candidate *candidate = &sim->conduct->candidates[server->slot];
    if (candidate->id != server->id) {
        *candidate = (struct candidate){.id = server->id};
    }
    return candidate;
}

void sim_conduct_pre_vote(struct sim_server *from, const struct sim_server *to, uint64_t term)
{
    uint64_t *granted_term = &candidate_of(from->sim, to)->pre_votes[from->slot];
    *granted_term = tt_u64_max(*granted_term, term);
}

void sim_conduct_transfer(struct sim *sim, const struct sim_server *to, uint64_t term)
{
    struct candidate *candidate = candidate_of(sim, to);
    candidate->transfer_term = tt_u64_max(candidate->transfer_term, term);
}

static bool may_start_term(struct sim_server *server, uint64_t term)
{
    const struct candidate *candidate = candidate_of(server->sim, server);
    const struct tt_membership *members = &server->node->membership;
    size_t granted = 0;
    for (size_t i = 0; i < members->count; i++) {
        const struct sim_server *voter = sim_by_id(server->sim, members->members[i].id);
        granted += members->members[i].role == TT_ROLE_VOTER && voter &&
                   (voter == server || candidate->pre_votes[voter->slot] + 1 >= term);
    }
    return candidate->transfer_term + 1 >= term || 2 * granted > tt_membership_voter_count(members);
}

static bool follows(const struct sim_server *server, const struct sim_server *leader)
{
    struct raft *raft = &server->node->raft;
    return server == leader ||
           (raft_state(raft) == RAFT_FOLLOWER && node_leader(server->node) == leader->id &&
            raft_current_term(raft) == raft_current_term(&leader->node->raft));
}

static bool is_up(const struct sim_server *server)
{
    return server && server->running && node_alive(server->node) && server->node->raft_open;
}

/* Returns the number of voters that follow `leader`, including itself, or 0 if it is not a leader
 * that a quorum follows. */
static size_t follower_count(struct sim *sim, const struct sim_server *leader)
{
    if (!is_up(leader) || raft_state(&leader->node->raft) != RAFT_LEADER) {
        return 0;
    }
    const struct tt_membership *members = &leader->node->membership;
    size_t count = 0;
    for (size_t i = 0; i < members->count; i++) {
        const struct sim_server *voter = sim_by_id(sim, members->members[i].id);
        count +=
            members->members[i].role == TT_ROLE_VOTER && is_up(voter) && follows(voter, leader);
    }
    return 2 * count > tt_membership_voter_count(members) ? count : 0;
}

void sim_conduct_hard_state(struct sim_server *server, const struct tt_wal_req *req)
{
    struct sim *sim = server->sim;
    if (req->term <= server->memory_log.term || req->voted_for != server->id) {
        return;
    }
    struct candidate *candidate = candidate_of(sim, server);
    bool continues = candidate->candidacy_term != 0 && candidate->candidacy_term + 1 == req->term;
    if (continues || may_start_term(server, req->term)) {
        candidate->candidacy_term = req->term;
        return;
    }
    for (size_t i = 0; i < SIM_SERVERS_MAX; i++) {
        const struct sim_server *leader = &sim->servers[i];
        size_t followers = leader != server ? follower_count(sim, leader) : 0;
        if (followers > 0 && raft_current_term(&leader->node->raft) < req->term) {
            sim_fail(sim, SIM_UNDISTURBED,
                     "%s starts term %" PRIu64 " without a pre-vote while %zu voters follow %s",
                     server->name, req->term, followers, leader->name);
        }
    }
}

/* Returns the index of the newest configuration in the server's log, or 0 if the snapshot covers
 * it. */
static uint64_t newest_change(const struct sim_server *server)
{
    const struct sim_shadow *log = &server->memory_log;
    uint64_t index = log->last_index;
    while (index > log->snapshot_index &&
           !sim_check_is_change(server->sim, index, log->terms[index])) {
        index--;
    }
    return index > log->snapshot_index ? index : 0;
}

void sim_conduct_snapshot(struct sim_server *server, const struct tt_node_snapshot *meta)
{
    uint64_t newest = newest_change(server);
    if (newest > meta->config_index || meta->config_index > meta->index) {
        sim_fail(server->sim, SIM_SNAPSHOT_SETTLED,
                 "%s takes a snapshot at %" PRIu64 " with configuration %" PRIu64
                 ", but the log's newest is %" PRIu64,
                 server->name, meta->index, meta->config_index, newest);
    }
}

void sim_conduct_turn(struct sim_server *server)
{
    if (raft_state(&server->node->raft) != RAFT_CANDIDATE) {
        candidate_of(server->sim, server)->candidacy_term = 0;
    }
    for (size_t i = 0; i < NODE_PEERS_MAX; i++) {
        const struct node_peer *peer = &server->node->peers[i];
        if (peer->stream.state == STREAM_OFFERED &&
            (peer->stream.start_count > 0 || peer->stream.offset > 0)) {
            sim_fail(server->sim, SIM_ONE_STREAM,
                     "%s offers snapshot %" PRIu64 " to %" PRIu64 " while chunks are in transit",
                     server->name, peer->stream.snapshot->index, peer->id);
        }
    }
}

void sim_conduct_fini(struct sim *sim)
{
    tt_free(TT_TAKE(sim->conduct));
}
