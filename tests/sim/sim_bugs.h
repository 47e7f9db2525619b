/* Injected bugs: a violation of each rule in docs/internals/raft.md, plus the classic Raft
 * mistakes. The simulator must detect all of them. The switches exist only in the simulator's build
 * of the node (TT_SIM).
 *
 * Ownership: static tables.
 * Thread: any. */
#ifndef TESTS_SIM_SIM_BUGS_H
#define TESTS_SIM_SIM_BUGS_H

#include <stddef.h>
#include <stdint.h>

#include "raft/node/node_faults.h"
#include "raft/replica_faults.h"
#include "tests/sim/sim_invariants.h"

struct sim_bug {
    const char *name;
    const char *description;
    struct tt_node_faults node;
    struct replica_faults replica;
    bool rejoin_empty;     /* a damaged member restarts empty with its old ID */
    bool skip_sync;        /* syncs succeed without doing anything */
    bool lose_vote;        /* hard states are acknowledged but not written */
    bool forget_vote;      /* the term is written without the vote */
    bool early_ack;        /* entries are acknowledged before the sync */
    bool drop_watch_event; /* a server's history omits a change */
    bool needs_long_run;   /* appears late, so runs are not shortened */
    uint64_t detected_by;  /* SIM_BY mask; one of these must detect the bug */
    /* SIM_BY mask of invariants that are disabled in order to exercise another one. */
    uint64_t unseen;
    uint64_t seeds_max; /* must be detected within this many seeds */
};

const struct sim_bug *sim_bug_find(const char *name); /* NULL if unknown */
const struct sim_bug *sim_bug_at(size_t i);           /* NULL past the last bug */

#endif
