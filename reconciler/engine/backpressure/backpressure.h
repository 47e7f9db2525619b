/* Makes the keys of a namespace wait while it has used up its share of the engine's CPU time, of
 * the appends in flight, or of the write rate (store/write_rate.h).
 *
 * Ownership: the engine owns the counters; arguments are borrowed.
 * Thread: the engine's loop.
 * Errors: none. */
#ifndef RECONCILER_ENGINE_BACKPRESSURE_BACKPRESSURE_H
#define RECONCILER_ENGINE_BACKPRESSURE_BACKPRESSURE_H

#include "reconciler/engine/engine_internal.h"

/* Returns the write rate account in `ns` for the passes that serve all namespaces. It is separate,
 * so that the scheduler's writes do not halve the rate at which pods are created. */
uint64_t backpressure_shared_account(struct tt_str ns);
/* Charges the writes of a pass that has been proposed. Returns the bytes of its appends, which
 * count as in flight for the namespace of `key` until backpressure_release. */
size_t backpressure_charge(struct lane *lane, struct tt_str key, const struct tt_pass *pass);
void backpressure_release(struct tt_engine *engine, struct tt_str key, size_t append_size);
/* Returns how long `key` must wait at `at_ms`, or 0. `ctx` is its struct lane, which has no
 * controller if the key is that of a fan-out. */
uint64_t backpressure_wait_ms(void *ctx, struct tt_str key, uint64_t at_ms);

#endif
