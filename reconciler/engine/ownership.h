/* An index from owners to the objects that they control, and from namespaces to orphans. The
 * dispatch (controller.h) maintains one for each controller that adopts objects, so that a pass
 * reads only the objects that concern its owner.
 *
 * Ownership: the index copies keys.
 * Thread: the engine's loop.
 * Errors: tt_ownership_each returns the first error of its callback or of parsing an object. */
#ifndef RECONCILER_ENGINE_OWNERSHIP_H
#define RECONCILER_ENGINE_OWNERSHIP_H

#include "reconciler/engine/engine.h"

/* Creates an index from owners of this kind to the objects that they control. `kind` must be a
 * static string. */
struct tt_ownership *tt_ownership_new(const char *kind);
void tt_ownership_free(struct tt_ownership *ownership); /* accepts NULL */
/* Indexes a change of an owned object and enqueues its previous and current owner. Returns true if
 * the object has become adoptable: it is a new orphan, or an orphan with changed labels. */
bool tt_ownership_observe(struct tt_ownership *ownership, const struct tt_change *change,
                          struct tt_observer *observer);
/* Calls each(ctx, view), in no order, for the indexed objects that `owner` controls and for the
 * orphans in its namespace. Each view is valid only until the next tt_pass_peek or call of `each`.
 * Returns the first error of `each` or of parsing. */
int tt_ownership_each(const struct tt_ownership *ownership, struct tt_pass *pass,
                      const struct tt_view *owner,
                      int (*each)(void *ctx, const struct tt_view *view, struct tt_err *err),
                      void *ctx, struct tt_err *err) TT_MUST_USE;

#endif
