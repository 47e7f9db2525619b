/* Sizes the replication window: the entries that the leader sends a follower before the follower
 * acknowledges them (docs/adr/0490).
 * A follower receives at most one window per round trip, so a distant one needs a large window to
 * keep up. The core counts only entries and has one limit for all followers, while the transport's
 * queue is limited in bytes. The node therefore derives the count from the sizes of the entries
 * that each follower needs next, and gives the core the smallest count. */
#include "raft/node/node_parts.h"

enum {
    WINDOW_SIZE = 4 << 20,     /* bytes in flight to a follower at which the window ends */
    WINDOW_SIZE_MAX = 8 << 20, /* the same below WINDOW_MIN entries; half the transport's queue */
    WINDOW_MIN = 32,           /* entries in flight below which WINDOW_SIZE does not apply */
    WINDOW_MAX = 2048,         /* entries in flight to a follower */
    PROBE_SIZE = 64 << 10,     /* bytes that may be repeated with every heartbeat */
    STALL_TIMEOUTS = 3,        /* election timeouts without progress; more than any round trip */
};

/* Reports whether the peer has acknowledged entries in this term and still responds. */
static bool is_replicating(const struct tt_node *node, const struct node_peer *peer)
{
    return peer->id != 0 && peer->matched_term == raft_current_term(&node->raft) &&
           node_peer_recent(node, peer->id);
}

/* Reports whether the peer responds but has stored none of its missing entries for several election
 * timeouts, for example because its disk is full or it is receiving a snapshot. */
static bool is_stalled(const struct tt_node *node, const struct node_peer *peer)
{
    return is_replicating(node, peer) && node->now_ms - peer->window.progress_ms >=
                                             STALL_TIMEOUTS * node->config.election_timeout_ms;
}

/* Returns the size of a window that starts at the index `first`, in entries. */
static size_t window_at(const struct tt_node *node, const struct node_peer *peer, uint64_t first)
{
    if (first < tt_wal_cache_first(node->cache)) {
        /* The sizes on disk are unknown, so assume those of the previous message. */
        return tt_size_min(TT_WAL_READ_COUNT_MAX, 1 + WINDOW_SIZE / (peer->window.entry_size + 1));
    }
    if (tt_wal_cache_bytes(node->cache) < WINDOW_SIZE) {
        return WINDOW_MAX;
    }
    size_t count = 0;
    for (size_t size = 0;
         size < (count < WINDOW_MIN ? WINDOW_SIZE_MAX : WINDOW_SIZE) && count < WINDOW_MAX;
         count++) {
        const struct tt_wal_entry *entry = tt_wal_cache_get(node->cache, first + count);
        if (!entry) {
            return WINDOW_MAX; /* the end of the log */
        }
        size += entry->payload ? entry->payload->size : 0;
    }
    return count;
}

/* Returns the number of entries in a probe that starts at the index `first`. An entry that is
 * large, or on disk and so of unknown size, is sent alone and once per election timeout. The probes
 * in between are empty. They still reset the follower's timer and get a response. */
static size_t take_probe(struct tt_node *node, struct node_peer *peer, uint64_t first)
{
    size_t count = 0;
    for (size_t size = 0; count < WINDOW_MIN; count++) {
        const struct tt_wal_entry *entry = tt_wal_cache_get(node->cache, first + count);
        size += entry && entry->payload ? entry->payload->size : 0;
        if (!entry || size > PROBE_SIZE) {
            break;
        }
    }
    /* A probe to an unreachable peer was probably dropped, so it is repeated after a response. */
    bool is_unreachable = !node_peer_recent(node, peer->id);
    bool is_repeated = (first == peer->window.probe_first || is_stalled(node, peer)) &&
                       (is_unreachable || !peer->window.was_unreachable) &&
                       node->now_ms - peer->window.probe_ms < node->config.election_timeout_ms;
    if (count > 0 || is_repeated || peer->reading) {
        return count;
    }
    peer->window.probe_first = first;
    peer->window.probe_ms = node->now_ms;
    peer->window.was_unreachable = is_unreachable;
    return 1;
}

size_t node_window_take(struct tt_node *node, struct node_peer *peer, uint64_t first, size_t count)
{
    if (!peer || count == 0) {
        return tt_size_min(count, WINDOW_MIN);
    }
    /* While the core probes a follower, it repeats the same entries with every heartbeat. Whole
     * windows would overflow the transport's queue before a connection is even established. */
    bool is_probe =
        !is_replicating(node, peer) || is_stalled(node, peer) || first <= peer->window.sent_first;
    count =
        tt_size_min(count, is_probe ? take_probe(node, peer, first) : window_at(node, peer, first));
    peer->window.sent_first = first;
    return count;
}

void node_window_sent(struct node_peer *peer, const struct tt_wal_entry *const *entries,
                      size_t count)
{
    size_t size = 0;
    for (size_t i = 0; i < count; i++) {
        size += entries[i]->payload ? entries[i]->payload->size : 0;
    }
    if (peer && count > 0) {
        peer->window.entry_size = size / count;
    }
}

void node_window_update(struct tt_node *node)
{
    if (raft_state(&node->raft) != RAFT_LEADER) {
        return;
    }
    size_t window = WINDOW_MAX;
    for (size_t i = 0; i < NODE_PEERS_MAX; i++) {
        struct node_peer *peer = &node->peers[i];
        if (!is_replicating(node, peer) || peer->matched != peer->window.matched ||
            peer->matched >= node->last_index) {
            peer->window.matched = peer->matched;
            peer->window.progress_ms = node->now_ms;
        }
        if (is_replicating(node, peer) && !is_stalled(node, peer)) {
            window = tt_size_min(window, window_at(node, peer, peer->matched + 1));
        }
    }
    raft_set_max_inflight_entries(&node->raft, (unsigned)window);
}
