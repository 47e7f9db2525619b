/* The only write of a pass that its transaction does not compare.
 *
 * Ownership: borrows the pass.
 * Thread: the engine's loop.
 * Errors: those of tt_pass_remove. */
#ifndef RECONCILER_ENGINE_EVICTION_FORCE_REMOVE_H
#define RECONCILER_ENGINE_EVICTION_FORCE_REMOVE_H

#include "reconciler/engine/pass.h"

#define PASS_ANY_REVISION UINT64_MAX /* as the mod_revision of a write */

/* Adds a removal like tt_pass_remove that also commits if the object has changed, or another of the
 * same name has replaced it. Use it as a last resort against a writer that causes conflicts. */
int tt_pass_remove_unconditionally(struct tt_pass *pass, const struct tt_view *view,
                                   struct tt_err *err) TT_MUST_USE;

#endif
