/* Names the invariants. A violation reports one of these names, and each injected bug lists the
 * names that may detect it.
 *
 * Ownership: plain enum and static strings.
 * Thread: any.
 * Errors: sim_fail ends the run. */
#ifndef TESTS_SIM_SIM_INVARIANTS_H
#define TESTS_SIM_SIM_INVARIANTS_H

#include <stdint.h>

#include "base/err.h"

#define SIM_INVARIANTS(X)                                                                          \
    X(ONE_LEADER, "one leader per term")                                                           \
    X(LOG_MATCHING, "log matching")                                                                \
    X(COMMIT_STORED, "a committed entry is durable on a quorum")                                   \
    X(STORED, "entries that the core considers stored are durable")                                \
    X(STORED_KNOWN, "the core considers durable entries stored")                                   \
    X(CONFIGURATION, "the core's configuration is the log's")                                      \
    X(SAME_ORDER, "all servers apply the same commands")                                           \
    X(SAME_STATE, "the same commands produce the same state")                                      \
    X(WATCH, "histories have no gaps")                                                             \
    X(SPEAKS_LATE, "no message is sent before its term and vote are durable")                      \
    X(KEPT, "durable state survives a restart")                                                    \
    X(OPENS, "a member restarts after a power loss")                                               \
    X(SNAPSHOT_STORED, "a snapshot covers only durable entries")                                   \
    X(SNAPSHOT_SETTLED, "no snapshot starts during a membership change")                           \
    X(ONE_STREAM, "one snapshot stream per peer")                                                  \
    X(UNDISTURBED, "no term starts while a quorum follows a leader")                               \
    X(CONFIRMED, "an acknowledged write is in the history at its revision")                        \
    X(REAL_TIME, "a write follows all previously acknowledged writes")                             \
    X(ONCE, "a write is applied at most once")                                                     \
    X(REFUSED, "a rejected write is not applied")                                                  \
    X(FRESH, "a read is not stale")                                                                \
    X(ANSWERED, "every request gets a response")                                                   \
    X(NO_INTERNAL_ERROR, "no response reports an internal error")                                  \
    X(STAYS_UP, "a server stops itself only after a disk failure")                                 \
    X(FORGETFUL, "a member that lost acknowledged state exits")                                    \
    X(LOSS_REPORTED, "loss of leadership is reported")                                             \
    X(STATUS, "the status names the leader")                                                       \
    X(PROGRESS, "the cluster makes progress after healing")                                        \
    X(ALIVE, "the process does not crash")

enum sim_invariant {
    SIM_NO_VIOLATION,
#define SIM_INVARIANT_ENUM(name, text) SIM_##name,
    SIM_INVARIANTS(SIM_INVARIANT_ENUM)
#undef SIM_INVARIANT_ENUM
        SIM_INVARIANT_COUNT
};
_Static_assert(SIM_INVARIANT_COUNT <= 64, "invariant sets are 64-bit masks");

#define SIM_BY(name) (UINT64_C(1) << SIM_##name)

struct sim;
const char *sim_invariant_text(enum sim_invariant invariant);
void sim_fail(struct sim *sim, enum sim_invariant violated, const char *fmt, ...) TT_PRINTF(3, 4);

#endif
