/* Moves client commands into the log. They are queued, batched into entries while the previous
 * batch is in flight, forwarded if another server is the leader, and completed once their outcome
 * is known.
 * A batch in flight is identified by (index, term), and a forwarded command by the request ID in
 * its entry (raft/node/packing.h). The outcome is known when local apply reaches or passes the
 * command: it has either succeeded, or can never commit and is proposed again. If the deadline
 * passes first, or a snapshot hides the entries, the outcome is unknown (TT_ETIMEOUT).
 * raft/node/forwarded.h and docs/adr/0025 explain why this is safe.
 *
 * Ownership: embedded in the node; callers own the ops.
 * Thread: core.
 * Errors: in op->code. */
#ifndef RAFT_NODE_PROPOSALS_H
#define RAFT_NODE_PROPOSALS_H

#include "proto/peer.pb-c.h"
#include "raft/node/forwarded.h"
#include "store/proposer.h"
#include "store/store.h"

struct tt_node;

enum {
    PROPOSALS_COMMANDS_PER_ENTRY_MAX = 4096,
    PROPOSALS_DEADLINE_MS_DEFAULT = 10000,
    PROPOSALS_EXPIRE_MS = 10, /* interval between deadline checks */
};

struct proposal {
    struct tt_list link;      /* in a list of `proposals` or in its batch; unused while forwarded */
    struct attempt attempt;   /* used instead of `link` while forwarded */
    struct tt_propose_op *op; /* NULL: forwarded by a peer */
    uint64_t peer_id;         /* the forwarding peer */
    uint64_t request;         /* the peer's request ID */
    uint64_t term;            /* append only in this term; 0: any (never for a peer's) */
    struct tt_bytes *command; /* a reference, held until packed or completed; may be a slice */
    size_t size;              /* command size, counted against the limit */
    uint64_t deadline_ms;     /* monotonic; after it, the outcome is unknown unless still queued */
    uint64_t index;           /* entry index; after a leader's reply, wait until it is applied */
    int code;                 /* result for the op, once replied or finished */
    struct tt_apply_result result; /* apply result; failed_compare is -1 until then */
};
struct proposal_batch {
    struct tt_list link;      /* proposals.batches */
    uint64_t index;           /* entry index */
    uint64_t term;            /* entry term, in which this server was the leader */
    struct tt_bytes *payload; /* a reference; keeps the commands for a retry */
    struct tt_list commands;  /* in entry order */
};
struct proposals {
    struct tt_list queue;       /* neither appended nor forwarded */
    struct tt_list batches;     /* appended locally, by index */
    struct tt_list replied;     /* the leader has replied; not applied locally yet */
    struct tt_list finished;    /* outcome known; completed after the next publish */
    size_t count;               /* total over all lists */
    size_t bytes;               /* total size of their commands */
    size_t in_flight;           /* uncommitted batches of the current term */
    bool is_unchecked;          /* the queue may hold unvalidated commands from peers */
    uint64_t expire_ms;         /* monotonic time of the next deadline check */
    uint64_t rejected_term;     /* this term's leader has stepped down: do not forward to it */
    struct forwarded forwarded; /* sent to the leader; outcome not known yet */
};

void proposals_init(struct proposals *proposals);
void proposals_fini(struct proposals *proposals);
void proposals_add(struct tt_node *node, struct tt_propose_op *op);
struct peer_attachment;
void proposals_forward_received(struct tt_node *node, uint64_t peer_id,
                                const Tt__Peer__Forward *forward,
                                struct peer_attachment *attachment);
void proposals_reply_received(struct tt_node *node, const Tt__Peer__ForwardReply *reply);
/* Appends the queued commands that can proceed to the log, or forwards them to the leader. Fails
 * those that are invalid or lack disk space, and with TT_ENOTLEADER those bound to a term that this
 * server does not lead; they are never forwarded. Also fails overdue ones: with TT_EUNAVAILABLE if
 * still queued, otherwise with TT_ETIMEOUT. */
void proposals_turn(struct tt_node *node);
/* Returns the batch of commands that this server appended as the log entry at (index, term), or
 * NULL if there is none. Call it before applying each entry, and pass a batch to
 * proposals_batch_done afterwards. Requeues the commands that can no longer commit, but fails those
 * that are overdue, came from a peer or may be inside an installed snapshot. */
struct proposal_batch *proposals_batch_at(struct tt_node *node, uint64_t index, uint64_t term);
void proposals_batch_done(struct tt_node *node, struct proposal_batch *batch);
/* Records the `result` of the command that this server forwarded under the ID `request`, which was
 * applied in the entry at `index`; proposals_published completes it. Ignores an unknown ID. */
void proposals_forwarded_applied(struct tt_node *node, uint64_t request, uint64_t index,
                                 const struct tt_apply_result *result);
/* Completes the proposals whose results are published. Call it once applied_index is visible to
 * readers. */
void proposals_published(struct tt_node *node);
/* Resolves pending proposals after a snapshot that ends at (index, term) was installed. Those that
 * may be inside it complete with TT_ETIMEOUT, because their outcome is unknown. Those forwarded in
 * `term` itself stay pending, because that leader may still reply. */
void proposals_installed(struct tt_node *node, uint64_t index, uint64_t term);
void proposals_leadership_lost(struct tt_node *node);
void proposals_stop(struct tt_node *node);
bool proposals_pending(const struct proposals *proposals);

#endif
