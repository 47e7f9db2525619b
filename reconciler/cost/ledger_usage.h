/* Charges a workload for the CPU and memory that its containers used beyond their requests, so that
 * each costs max(request, usage). Source: the OpenCost specification.
 *
 * Ownership: borrows.
 * Thread: the pass's.
 * Errors: those of the pass. */
#ifndef RECONCILER_COST_LEDGER_USAGE_H
#define RECONCILER_COST_LEDGER_USAGE_H

#include "reconciler/engine/cost/ledger.h"

/* Charges the ledger for each container's average usage beyond its request (its limit if it has no
 * request) in the last two whole hours, skipping hours up to the last one charged. A container
 * that `object` does not declare has no request. Ignores usage without a price. `object` is the
 * workload that `target` describes. */
int ledger_usage_charge(struct tt_pass *pass, const struct tt_prices *prices,
                        const struct tt_ledger_target *target, yyjson_val *object,
                        struct tt_err *err) TT_MUST_USE;

#endif
