/* Selects the networks that an effector may connect to where the egress allowlist does not apply.
 *
 * Ownership: borrows the call.
 * Thread: the dispatcher's loop.
 * Errors: none. */
#ifndef RECONCILER_ENGINE_EFFECTS_ALLOWED_NETWORKS_H
#define RECONCILER_ENGINE_EFFECTS_ALLOWED_NETWORKS_H

#include "reconciler/engine/effects/effector.h"

/* Returns the current list (base/networks.h) of the call's namespace, which the caller frees, or
 * NULL if the namespace has no tenants. */
char *tt_allowed_networks_copy(const struct tt_effect_call *call);

#endif
