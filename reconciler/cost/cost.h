/* The controllers that reduce and account for cost.
 *
 * Ownership: the caller owns a controller until tt_controller_free.
 * Thread: constructors run on any thread.
 * Errors: none. */
#ifndef RECONCILER_COST_COST_H
#define RECONCILER_COST_COST_H

#include "reconciler/engine/domain.h"

extern const struct tt_domain tt_cost_domain;

/* Creates the controller that resolves the ScalingBounds on each target object into its
 * status.scaling, and deletes expired bounds. */
struct tt_controller *tt_arbiter_controller_new(void);
/* Creates the controller that stops and starts the targets of each Schedule according to its time
 * windows, through ScalingBounds. */
struct tt_controller *tt_schedule_controller_new(void);
/* Creates the controller that records in the savings ledger when each billable object runs, at
 * which rate, and why it is stopped. It opens no account without a PriceBook. */
struct tt_controller *tt_ledger_controller_new(void);
struct tt_controller *tt_budget_controller_new(void);
/* Creates the controller that reports the unused objects and AWS resources that each IdlePolicy
 * selects and, if the policy says so, stops them and deletes them after an Approval. */
struct tt_controller *tt_idle_controller_new(const struct tt_domain_env *env);

#endif
