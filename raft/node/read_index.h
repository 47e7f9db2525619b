/* Linearizable reads by ReadIndex, without a lease.
 * A leader in term T whose barrier is applied records its commit index C and probes the voters to
 * confirm that they are still in T. Once a quorum has confirmed, the read is served when C is
 * applied locally. Reads that arrive during a round join the next one. A follower requests C from
 * the leader, with one request in flight at a time.
 *   joining → round → applying → completed          (leader)
 *   joining → requested → applying → completed      (follower)
 * A request carries its sender's term. A request in term T is equivalent to a probe reply sent
 * after its reads arrived, so no round is needed if the leader and the requester form a quorum.
 * This is safe because electing a newer leader before the read would have moved a voter of that
 * quorum above T.
 *
 * Ownership: embedded in the node.
 * Thread: core.
 * Errors: in op->code. */
#ifndef RAFT_NODE_READ_INDEX_H
#define RAFT_NODE_READ_INDEX_H

#include "proto/peer.pb-c.h"
#include "store/proposer.h"

struct tt_node;

enum { READ_DEADLINE_MS_DEFAULT = 10000, READ_RETRY_MS = 100 };

struct read_wait {
    struct tt_list link;   /* in one of read_index's lists */
    struct tt_read_op *op; /* NULL: requested by a follower */
    uint64_t peer_id;      /* the requesting follower */
    uint64_t request;      /* the follower's request ID, for the reply */
    uint64_t deadline_ms;  /* monotonic; then it fails with TT_EUNAVAILABLE */
    uint64_t index;        /* read index that must be applied first */
};
struct read_index {
    struct tt_list joining;        /* waiting for the next round or request */
    struct tt_list round;          /* in the current round (leader) */
    struct tt_list requested;      /* in the request in flight (follower) */
    struct tt_list applying;       /* read index known; waiting for apply */
    size_t count;                  /* total over all lists */
    uint64_t round_number;         /* number of the newest round */
    uint64_t round_index;          /* commit index at the start of the round */
    uint64_t round_config;         /* index of the configuration that counts its quorum */
    uint64_t acks[TT_MEMBERS_MAX]; /* members that confirmed the newest round; [0, ack_count) */
    size_t ack_count;              /* includes non-voters */
    uint64_t sent_ms;              /* time of the last probe or request */
    uint64_t request;              /* ID of the request in flight; 0 = none */
    uint64_t request_leader;       /* destination of the request in flight */
};

void read_index_init(struct read_index *reads);
void read_index_fini(struct read_index *reads);
void read_index_add(struct tt_node *node, struct tt_read_op *op);
void read_index_request(struct tt_node *node, uint64_t peer_id, const Tt__Peer__ReadIndex *wire);
void read_index_reply(struct tt_node *node, const Tt__Peer__ReadIndexReply *reply);
void read_index_probe(struct tt_node *node, uint64_t peer_id, const Tt__Peer__ReadProbe *probe);
void read_index_ack(struct tt_node *node, uint64_t peer_id, const Tt__Peer__ReadProbeReply *ack);
void read_index_turn(struct tt_node *node);
/* Completes the pending linearizable reads whose required log index is now applied and visible to
 * readers. Does nothing while a snapshot is being installed. */
void read_index_published(struct tt_node *node);
void read_index_leadership_lost(struct tt_node *node);
void read_index_stop(struct tt_node *node);

#endif
