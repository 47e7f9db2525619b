/* The hub's controllers for sites, which are other clusters that report to this one.
 *
 * Ownership: the caller frees a controller with tt_controller_free.
 * Thread: the engine's loop.
 * Errors: reported and retried by the engine. */
#ifndef RECONCILER_SITES_SITES_H
#define RECONCILER_SITES_SITES_H

#include "reconciler/engine/domain.h"
#include "reconciler/engine/engine.h"

extern const struct tt_domain tt_sites_domain; /* defined in domain.c */

/* Creates the controller that sets each Site's Ready condition from its heartbeats and creates the
 * namespace for its Deliveries. */
struct tt_controller *tt_site_controller_new(void);
/* Creates the controller that turns Placements into Deliveries of workloads to sites. */
struct tt_controller *tt_placement_controller_new(void);
/* Creates the controller that copies an object's new retention settings into its Deliveries. */
struct tt_controller *tt_placed_retention_controller_new(void);

#endif
