/* Fault injection for the replica core: deliberate bugs, compiled only into the simulator, that
 * prove that it detects them. node_faults.h does this for the node.
 *
 * Ownership: plain struct.
 * Thread: set before the node starts.
 * Errors: none. */
#ifndef RAFT_REPLICA_FAULTS_H
#define RAFT_REPLICA_FAULTS_H

#include <stdbool.h>

#ifdef TT_SIM
struct replica_faults {
    bool pin_late;            /* pin a snapshot's version only when writing it */
    bool staged_begin;        /* report a staged chunk's start offset, not its end */
    bool loss_unreported;     /* do not notify listeners of lost leadership */
    bool stale_leader_status; /* keep the old leader in the status until its next update */
};
#define REPLICA_FAULT(core, name) ((core)->faults.name)
#else
#define REPLICA_FAULT(core, name) false
#endif

#endif
