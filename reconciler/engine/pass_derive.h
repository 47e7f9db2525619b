/* Creates objects whose uid is reproducible. A cluster that repeats the creation after a restore
 * assigns the same uid, and so the same idempotency keys (docs/adr/0329).
 *
 * Ownership: as in pass.h.
 * Thread: the engine's loop.
 * Errors: those of tt_pass_create. */
#ifndef RECONCILER_ENGINE_PASS_DERIVE_H
#define RECONCILER_ENGINE_PASS_DERIVE_H

#include "reconciler/engine/pass.h"

/* Acts like tt_pass_create, but derives the uid from `seed`. The seed must contain the uid of an
 * existing object, and must identify this creation among all that the object causes. */
int tt_pass_create_derived(struct tt_pass *pass, const struct tt_kind *kind, struct tt_str ns,
                           yyjson_mut_doc *doc, struct tt_str seed, struct tt_err *err) TT_MUST_USE;

#endif
