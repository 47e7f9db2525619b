/* Records transitions in the savings ledger (model/cost/ledger.h).
 *
 * The ledger controller records API objects. A controller that knows something else, such as EC2
 * instances that a Schedule selects by tag, calls tt_pass_ledger_record whenever it has observed
 * one, with its own object as target->owner. The writes are conditional on the stored account, so
 * a repeated or stale pass books nothing twice.
 *
 * Ownership: borrows.
 * Thread: the pass's.
 * Errors: those of a pass; TT_EBUSY leaves the pass without a partial change. */
#ifndef RECONCILER_ENGINE_COST_LEDGER_H
#define RECONCILER_ENGINE_COST_LEDGER_H

#include "model/cost/ledger.h"
#include "reconciler/engine/pass.h"

enum { TT_LEDGER_ARCHIVE_MAX = 4096 /* accounts per namespace; the oldest are then summed */ };

/* Records that `target` has been in `state` since the wall time `at_ms`, which is clamped between
 * the previous transition and now. A NULL `state` closes the account. Writes nothing if nothing has
 * changed, and opens no account in a cluster without a PriceBook. Call it once per target in a
 * pass. While the store's clock is ahead, it also requeues the key and writes checkpoints. */
int tt_pass_ledger_record(struct tt_pass *pass, const struct tt_ledger_target *target,
                          const struct tt_ledger_state *state, uint64_t at_ms,
                          struct tt_err *err) TT_MUST_USE;
/* Adds costs[i] to hour first_hour + i (since the Unix epoch) of the target's separate account for
 * usage beyond its requests, which it opens if necessary. `count` must be at most 3. Skips costs
 * that are not positive and the hours up to the last one that was charged. */
int tt_pass_ledger_charge(struct tt_pass *pass, const struct tt_ledger_target *target,
                          uint64_t first_hour, const int64_t *costs, size_t count,
                          struct tt_err *err) TT_MUST_USE;
/* Reads the open account of `target` into the pass's arena. Its since_ms is 0 if there is none. */
int tt_pass_ledger_get(struct tt_pass *pass, const struct tt_ledger_target *target,
                       struct tt_ledger_account *ret_account, struct tt_err *err) TT_MUST_USE;
/* Stores the uid of the Namespace `ns`, or "" if there is none. */
int tt_pass_namespace_uid(struct tt_pass *pass, struct tt_str ns, struct tt_str *ret_uid,
                          struct tt_err *err) TT_MUST_USE;
/* Reports whether `version` has a PriceBook, which turns the ledger on. */
bool tt_ledger_is_enabled(const struct tt_version *version);

#endif
