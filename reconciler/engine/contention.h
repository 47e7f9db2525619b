/* Detects controllers that fight with another writer, and backs them off (base/contention.h).
 *
 * A controller that makes the same change to an object twice in a row has been reverted in between.
 * A busy controller makes a different change each time, so it is never delayed.
 *
 * Ownership: the engine owns the table, whose size is fixed. It may forget an object at any time.
 * Thread: the engine's loop.
 * Errors: none; a write that cannot be compared is not a repetition. */
#ifndef RECONCILER_ENGINE_CONTENTION_H
#define RECONCILER_ENGINE_CONTENTION_H

#include "reconciler/engine/pass.h"

/* What the table must remember about the writes of one pass if they commit. */
struct contention_writes;

struct tt_contention_table *contention_table_new(void); /* free it with tt_free */
/* Compares the pass's writes with its key's earlier ones, and adds an Event for each contested
 * (repeatedly reverted) object. Returns 0 if the pass may commit; the caller passes *ret_writes to
 * contention_record and frees it with tt_free. Otherwise returns the milliseconds after which to
 * reconcile again instead. An essential pass or a key that serves all namespaces never waits. */
uint64_t contention_review(struct tt_pass *pass, struct contention_writes **ret_writes);
/* Records committed writes, of which the first has revision_first. Returns the time until which one
 * of their objects counts as contested, or 0. */
uint64_t contention_record(struct tt_contention_table *table,
                           const struct contention_writes *writes, uint64_t revision_first,
                           uint64_t now_ms);

struct tt_contested {
    struct tt_str conflict; /* a message in the pass's arena; "": the object is not contested */
    uint64_t wait_ms;       /* until the pass may restore the object again */
};
/* Checks whether another writer keeps reverting this key's writes to the object `ref`; the result's
 * `conflict` is empty if not. A controller that manages several objects in one pass can skip this
 * one while wait_ms is not 0, so that the engine does not delay the whole pass. That controller
 * must requeue the key itself. */
struct tt_contested tt_pass_contested(struct tt_pass *pass, const struct tt_object_ref *ref);

#endif
