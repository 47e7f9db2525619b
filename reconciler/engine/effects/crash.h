/* Connects the calls of effectors to Quarantines (ADR 0787, ADR 0792).
 *
 * Ownership: the dispatcher owns the crash contexts of a call.
 * Thread: the effects loop.
 * Errors: none. */
#ifndef RECONCILER_ENGINE_EFFECTS_CRASH_H
#define RECONCILER_ENGINE_EFFECTS_CRASH_H

#include "reconciler/engine/effects/effect.h"
#include "reconciler/engine/effects/effects.h"

/* Creates the crash contexts of `call`, whose `config` must be set. */
void effect_crash_contexts_init(struct tt_effect_call *call, const struct tt_effector *effector,
                                const struct tt_effect_row *row, uint64_t revision);
/* Releases the crash contexts of `call`, if it has any. */
void effect_crash_contexts_fini(struct tt_effect_call *call);
/* Reports whether a Quarantine covers the shared owner that `request` names. */
bool effect_is_shared_owner_quarantined(const struct tt_effects_config *config,
                                        const struct tt_effector *effector, yyjson_val *request);

#endif
