/* Runs a part of a pass with its own memory, so that a pass over many objects does not fail because
 * of their size or number. Like a savepoint, an attempt that exceeds its limit is rolled back.
 *
 * Ownership: everything that an attempt allocates in pass->arena is wiped and freed when it ends.
 * Thread: the pass's.
 * Errors: see tt_pass_attempt. */
#ifndef RECONCILER_ENGINE_ATTEMPT_ATTEMPT_H
#define RECONCILER_ENGINE_ATTEMPT_ATTEMPT_H

#include "reconciler/engine/pass.h"

struct tt_pass_savepoint {
    size_t write_count, relied_count, event_count, side_write_count;
    struct tt_txn_op side_writes[TT_ADMISSION_EXTRA_OPS_MAX];
};
/* Returns the current state of the pass's transaction. It is valid while pass->arena is. */
struct tt_pass_savepoint tt_pass_save(const struct tt_pass *pass);
/* Discards the writes, including those of admission, the compares and the Events that were added
 * since `before`. */
void tt_pass_roll_back(struct tt_pass *pass, const struct tt_pass_savepoint *before);

/* Calls run(ctx, err) with an empty arena of TT_PASS_ARENA_MAX in pass->arena, and returns its
 * result. Copies what it has added to the pass (writes, compares and audit records) to the previous
 * arena. `run` must copy its other results itself, and must not discard earlier writes.
 *
 * If an allocation fails or `run` returns TT_ETOOLARGE, discards its writes, compares and Events
 * and returns TT_ETOOLARGE. The pass can continue, unless its own arena is full, which fails it as
 * usual (tt_pass_check_memory). Attempts can be nested. */
int tt_pass_attempt(struct tt_pass *pass, int (*run)(void *ctx, struct tt_err *err), void *ctx,
                    struct tt_err *err) TT_MUST_USE;
/* Attempts the work for the object `item` in a pass that namespaces share, and reports whether it
 * succeeded. Any error rolls the attempt back and becomes a warning Event with `reason`, because a
 * failed pass would delay all namespaces by its backoff. The key is then requeued, and peeked views
 * become invalid. The transaction must have room for the writes (tt_pass_is_full). */
bool tt_pass_attempt_or_report(struct tt_pass *pass, const struct tt_item *item, const char *reason,
                               int (*run)(void *ctx, struct tt_err *err), void *ctx);

#endif
