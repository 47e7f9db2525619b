/* Charges a workload for the CPU and memory that its pods used beyond their requests, so that each
 * resource costs max(request, usage). Source: the OpenCost specification.
 *
 * Ownership: borrows.
 * Thread: the pass's.
 * Errors: those of the pass. */
#ifndef RECONCILER_COST_LEDGER_USAGE_H
#define RECONCILER_COST_LEDGER_USAGE_H

#include "reconciler/engine/cost/ledger.h"

/* Charges the ledger for the target's usage in the last two whole hours, less the requests that
 * `account`, the target's own, has booked in each. Skips hours up to the last one charged, and
 * ignores usage without a price. `account` must be accrued to the start of the current hour. */
int ledger_usage_charge(struct tt_pass *pass, const struct tt_prices *prices,
                        const struct tt_ledger_target *target,
                        const struct tt_ledger_account *account, struct tt_err *err) TT_MUST_USE;

#endif
