/* The reconcilers of other clusters that report to this one.
 *
 * Ownership: controllers are the caller's until tt_controller_free. Thread: the engine's loop.
 * Errors: told by the engine, which plans again. */
#ifndef RECONCILER_SITES_SITES_H
#define RECONCILER_SITES_SITES_H

#include "reconciler/engine/domain.h"
#include "reconciler/engine/engine.h"

extern const struct tt_domain tt_sites_domain; /* defined in domain.c */

struct tt_controller *tt_site_controller_new(void);      /* Site: whether it was heard */
struct tt_controller *tt_placement_controller_new(void); /* Placement: who is to have what */

#endif
