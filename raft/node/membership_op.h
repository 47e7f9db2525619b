/* Executes membership changes and leadership transfers on the leader. Followers forward them.
 *   ADD       append a spare → committed → done
 *   PROMOTE   probe → (append standby → committed →) catch up → append voter → committed
 *             → done
 *   REMOVE    append with its command → committed → done. To remove the leader: drain,
 *             transfer leadership, and have the client retry on any server except the
 *             one being removed, which would not receive the response
 *   TRANSFER  drain → request from the core → another server leads → done
 *   SNAPSHOT  handled by the server that received the request
 * One change runs at a time, after the leader's own barrier. Catch-up is measured here because the
 * core's own rounds never end on an idle cluster (rule 9): the match index must reach the leader's
 * last index within one election timeout, in at most CHANGE_ROUNDS_MAX rounds.
 * A transfer drains first. The core sends TimeoutNow after the target's next response, and the
 * target declines while it has unpersisted entries. Under load that is always the case, and each
 * attempt would block writes for an election timeout. Writes therefore queue here until the target
 * has persisted everything, which takes one sync, and only then does the core start the transfer.
 *
 * Ownership: embedded in the node; the caller owns the op.
 * Thread: core.
 * Errors: op->code and op->err. If leadership is lost after the append, the outcome is unknown
 * (TT_ETIMEOUT). */
#ifndef RAFT_NODE_MEMBERSHIP_OP_H
#define RAFT_NODE_MEMBERSHIP_OP_H

#include "base/sm.h"
#include "proto/peer.pb-c.h"
#include "raft/node/membership.h"

struct tt_node;

enum {
    CHANGE_DEADLINE_MS_DEFAULT = 30000,
    CHANGE_ROUNDS_MAX = 10,
    CHANGE_FORWARDED_MAX = 4,
    CHANGE_TRANSFER_TRIES = 3,
    CHANGE_TRANSFER_LAG = 8, /* entries; writes start to queue at this lag */
};

enum change_state {
    CHANGE_IDLE,
    CHANGE_WAITING,  /* waiting for the barrier */
    CHANGE_PROBING,  /* waiting for MemberInfo */
    CHANGE_APPENDED, /* waiting for the entry at `index` */
    CHANGE_CATCHING_UP,
    CHANGE_DRAINING,     /* waiting for the target to persist everything */
    CHANGE_TRANSFERRING, /* waiting for the target to become leader */
};
struct membership_op {
    struct tt_sm sm;          /* enum change_state */
    struct tt_change_op *op;  /* NULL: forwarded by a peer */
    uint64_t peer_id;         /* the forwarding peer; 0: none, or already replied to */
    uint64_t request;         /* the peer's request ID, for the reply */
    enum tt_change_kind kind; /* never TT_CHANGE_SNAPSHOT */
    struct tt_member member;  /* as requested; ADD: with the assigned ID */
    struct tt_bytes *command; /* REMOVE: applied with the entry; a reference; NULL: none */
    uint64_t deadline_ms;     /* monotonic; after it, an appended change has an unknown outcome */
    uint64_t index;           /* CHANGE_APPENDED */
    uint64_t probed_ms;       /* CHANGE_PROBING: a later MemberInfo is the response */
    uint64_t round_index;     /* CHANGE_CATCHING_UP: target of the round */
    uint64_t round_start_ms;  /* CHANGE_CATCHING_UP: monotonic */
    uint32_t round;           /* CHANGE_CATCHING_UP: 1 to CHANGE_ROUNDS_MAX */
    uint64_t transfer_to;     /* CHANGE_DRAINING: 0 = the most up-to-date voter */
    uint64_t held_ms;         /* CHANGE_DRAINING: when writes began to queue; 0 = not yet */
    uint32_t tries;           /* transfer attempts */
    struct {
        struct tt_change_op *op;       /* NULL: free slot */
        uint64_t request;              /* local request ID; matches the reply */
        uint64_t deadline_ms;          /* monotonic; after it, the outcome is unknown */
    } forwarded[CHANGE_FORWARDED_MAX]; /* ops waiting for the leader's reply */
};

void membership_op_init(struct membership_op *change);
void membership_op_fini(struct membership_op *change);
void membership_op_add(struct tt_node *node, struct tt_change_op *op);
void membership_op_forwarded(struct tt_node *node, uint64_t peer_id,
                             const Tt__Peer__Change *change);
void membership_op_reply(struct tt_node *node, const Tt__Peer__ChangeReply *reply);
void membership_op_turn(struct tt_node *node);
void membership_op_applied(struct tt_node *node, uint64_t index, uint64_t term);
/* Ends the change in progress, because this server no longer leads in `term`. */
void membership_op_leadership_lost(struct tt_node *node, uint64_t term);
void membership_op_stop(struct tt_node *node);
bool membership_op_busy(const struct membership_op *change);
/* Reports whether new client commands must wait, because they would delay the leadership transfer
 * that `change` is performing. */
bool membership_op_blocks_writes(const struct membership_op *change);

#endif
