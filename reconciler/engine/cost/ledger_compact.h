/* Compacts the archive of the savings ledger, so that it stays bounded without losing costs.
 *
 * Ownership: arguments are borrowed.
 * Thread: the pass's.
 * Errors: those of the pass; the caller then discards the writes. */
#ifndef RECONCILER_ENGINE_COST_LEDGER_COMPACT_H
#define RECONCILER_ENGINE_COST_LEDGER_COMPACT_H

#include "reconciler/engine/cost/ledger.h"

/* Replaces the oldest archived accounts of `ns` with daily totals if its archive is full. Acts at
 * most once for each namespace in a pass. */
int ledger_compact(struct tt_pass *pass, struct tt_str ns, struct tt_err *err) TT_MUST_USE;

#endif
