/* The direct proposer: a tt_proposer and a tt_cluster over a local store, without a log or peers.
 * Used to test routes, watches and controllers.
 * A proposed command is timestamped, applied and published within the call. As with the replicated
 * proposer, the response is posted to op->reply, so `done` never runs inside the call. The proposer
 * starts as the leader of term 1.
 *
 * Ownership: borrows the store and the clock.
 * Thread: any (serialised by a lock); the store's listeners run on the submitting thread.
 * Errors: TT_EUNAVAILABLE in op->code while it is not the leader. */
#ifndef STORE_DIRECT_H
#define STORE_DIRECT_H

#include "base/clock.h"
#include "store/proposer.h"
#include "store/store.h"

struct tt_direct;
/* Creates a proposer for tests that applies commands directly to `store`, without Raft. `clock`
 * timestamps the commands; if it is NULL, timestamps are 0 and the store's time does not
 * advance. */
struct tt_direct *tt_direct_new(struct tt_store *store, const struct tt_clock *clock);
void tt_direct_free(struct tt_direct *direct);
TT_DEFINE_AUTO(tt_direct)
/* Returns the interface for submitting commands to the test proposer. It is valid as long as
 * `direct`. */
struct tt_proposer *tt_direct_proposer(struct tt_direct *direct);
/* Returns the test proposer's single-server implementation of tt_cluster. Its `read_index` responds
 * without waiting and does not set op->revision. `change` fails with TT_EINVALID, except for
 * TRANSFER and SNAPSHOT, which succeed and do nothing. `listen` calls `gained` immediately if the
 * proposer is the leader. */
struct tt_cluster *tt_direct_cluster(struct tt_direct *direct);
/* Simulates gaining Raft leadership in a new term (`leading` is true) or losing it, and calls the
 * listeners before returning. Does nothing if the proposer is already in that state. The listeners
 * must not call the proposer, whose lock is held. */
void tt_direct_lead(struct tt_direct *direct, bool leading);
/* Fails the next `count` proposals with `code`, to test error handling. With TT_ETIMEOUT the
 * proposals are still applied; with other codes they are not. Replaces any earlier count. Proposals
 * rejected for lack of leadership or a wrong term are not counted. */
void tt_direct_fail_next(struct tt_direct *direct, unsigned count, int code);

#endif
