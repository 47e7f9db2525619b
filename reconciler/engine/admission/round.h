/* Spreads the admission of a key's objects over several passes.
 *
 * A denial writes nothing, so every pass would review the same objects and never reach the later
 * ones. In a round, each pass therefore skips as many objects as the earlier passes have left
 * unchanged, and reviews the next ones up to its limits. The next round starts after a backoff, or
 * as soon as the admission configuration changes.
 *
 * Skipping an object only delays its write, so the table may be lost at any time.
 *
 * Ownership: the controller owns its table; a round lasts for one pass.
 * Thread: the reconciling thread.
 * Errors: documented per function. */
#ifndef RECONCILER_ENGINE_ADMISSION_ROUND_H
#define RECONCILER_ENGINE_ADMISSION_ROUND_H

#include "reconciler/engine/deputy.h"

enum { TT_ROUND_BACKOFF_MS_MAX = 30000 };

/* The part of a round that one pass performs. Zeroed, it starts with the first object. */
struct tt_round {
    uint64_t inputs;      /* hash of what the verdicts depend on */
    size_t skip_count;    /* objects that earlier passes have reviewed */
    size_t position;      /* objects that were skipped, or reviewed and not deleted */
    size_t webhook_count; /* reviewed objects that match a webhook */
    bool is_full;         /* an object is left to the next pass */
    uint32_t seed;        /* for a random order of the objects that lasts for the round */
};

struct tt_rounds;
/* Creates a table of rounds by key. With a `backoff_ms_max` of 0, rounds have no backoff. */
struct tt_rounds *tt_rounds_new(uint64_t backoff_ms_max);
void tt_rounds_free(struct tt_rounds *rounds);
void tt_rounds_clear(struct tt_rounds *rounds);

/* Returns the round of the pass's key. Starts a new one if `inputs`, a hash of the caller's choice,
 * has changed. */
struct tt_round tt_round_begin(struct tt_rounds *rounds, const struct tt_pass *pass,
                               uint64_t inputs);
/* Reports whether the next object must wait for another pass. Otherwise the caller must submit it
 * to admission. Every pass must offer its objects in the same order. */
bool tt_round_defer(struct tt_round *round, const struct tt_pass *pass);
/* Skips the next object, whose verdict the caller has cached. Call it instead of tt_round_defer, so
 * that the later objects keep their positions. */
void tt_round_skip(struct tt_round *round);
/* Calls tt_pass_review_delete, or returns TT_EPENDING if the object must wait for another pass. */
int tt_round_review_delete(struct tt_round *round, struct tt_pass *pass, const struct tt_view *view,
                           const struct tt_deputy *deputy, struct tt_err *err) TT_MUST_USE;
/* Records the progress of a pass that has succeeded, and requeues its key if the round is
 * incomplete or backs off. The caller must poll while objects remain, so that a change of the
 * admission configuration starts the next round. */
void tt_round_end(struct tt_rounds *rounds, struct tt_pass *pass, const struct tt_round *round);
/* Reports whether admission has spent the pass's budget for CEL steps, scans or memory, so that
 * the pass should submit no further objects. */
bool tt_pass_is_depleted(const struct tt_pass *pass);

#endif
