/* The controllers that reduce and account for cost.
 *
 * Ownership: the caller owns a controller until tt_controller_free.
 * Thread: constructors run on any thread.
 * Errors: none. */
#ifndef RECONCILER_COST_COST_H
#define RECONCILER_COST_COST_H

#include "reconciler/engine/domain.h"

extern const struct tt_domain tt_cost_domain;

/* Creates the controller that resolves ScalingBounds into status.scaling. */
struct tt_controller *tt_arbiter_controller_new(void);
/* Creates the controller of Schedules. */
struct tt_controller *tt_schedule_controller_new(void);
/* Creates the controller of the savings ledger. */
struct tt_controller *tt_ledger_controller_new(void);
struct tt_controller *tt_budget_controller_new(void);
/* Creates the controller of IdlePolicies. */
struct tt_controller *tt_idle_controller_new(void);

#endif
