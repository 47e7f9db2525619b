/* Fault injection for the node: switches that deliberately break rules of docs/internals/raft.md,
 * to prove that the simulator detects the violation. Without TT_SIM, as in every production build,
 * the switches do not exist and NODE_FAULT is the constant false.
 *
 * Ownership: plain struct.
 * Thread: set before the node starts.
 * Errors: none. */
#ifndef RAFT_NODE_NODE_FAULTS_H
#define RAFT_NODE_NODE_FAULTS_H

#include <stdbool.h>

#ifdef TT_SIM
struct tt_node_faults {
    bool split_not_at_change;    /* rule 1 */
    bool report_stale_writes;    /* rule 2 */
    bool sole_voter_same_term;   /* rule 3 */
    bool no_own_barrier;         /* rule 4 */
    bool apply_while_installing; /* rule 5 */
    bool repeats_not_dropped; /* rule 5: a repeated request from the core restarts the transfer */
    bool fed_unstaged;        /* rule 5: feed a snapshot to the core before it is staged */
    bool outbox_not_held;     /* rule 6 */
    bool snapshot_unstored;   /* rule 7: snapshot entries that are not durable yet */
    bool start_index_first;   /* rule 7: an empty log after a snapshot starts at 1 */
    bool space_by_core;       /* rule 8: use the core's capacity threshold, not the reserve */
    bool config_not_fed;      /* rule 9 */
    bool snapshot_in_change;  /* rule 9: snapshot during a membership change */
    bool no_pre_vote;         /* rule 10 */
    bool write_error_ignored; /* rule 10 */
    bool ack_before_commit;   /* acknowledge a proposal when it is appended */
    bool read_without_probe;  /* complete a read round without a quorum */
    bool probe_ignores_term;  /* count probe replies from voters in another term */
    bool ack_other_term;      /* accept any entry at a batch's index as that batch */
    bool read_before_applied; /* complete a confirmed read before its index is applied */
    bool proposals_dropped;   /* drop proposals when leadership is lost */
    bool again_too_early;     /* re-forward to a new leader before its first entry */
    bool again_at_loss;       /* re-propose appended commands when leadership is lost */
    bool forward_any_term;    /* append commands forwarded for another term */
    bool own_not_recognised;  /* a follower misses its own commands in the log */
    bool old_disk_unseen;     /* accept a rolled-back member, which never detects it */
    bool hidden_is_lost;      /* treat attempts that a snapshot may hide as lost */
};
#define NODE_FAULT(node, name) ((node)->faults.name)
#else
#define NODE_FAULT(node, name) false
#endif

#endif
