/* Estimates how a plan changes the monthly cost, if every replica runs all month.
 *
 *   "cost": {"currency": "USD", "monthlyChange": 30.368, "changes": [{"kind", "namespace", "name",
 *            "before": 0.0, "after": 30.368}]}      "before" or "after" is absent if unpriced
 *
 * Ownership: the result is allocated in the plan's document.
 * Thread: the document's.
 * Errors: false if an arena is full. */
#ifndef MODEL_STACK_COST_PLAN_COST_H
#define MODEL_STACK_COST_PLAN_COST_H

#include "model/stack/plan_output.h"

/* Adds the line's change in monthly cost to output->costs and, if the cost is known both before and
 * after, to output->monthly_change. Does nothing without prices, for Stacks and Secrets, for a line
 * that neither writes nor deletes an object, or if the cost is known to be unchanged. Returns false
 * only if the arena is full. */
bool plan_cost_add(struct tt_plan_output *output, const struct tt_plan_line *line);
/* Returns output->monthly_change minus `before`, which may be negative, as a JSON number in the
 * currency. Returns NULL if the arena is full. */
yyjson_mut_val *plan_cost_since(const struct tt_plan_output *output, int64_t before);
/* Adds the member "cost" to `plan` if plan_cost_add has recorded any change, even an unpriced one.
 * Returns false only if the arena is full. */
bool plan_cost_finish(const struct tt_plan_output *output, yyjson_mut_val *plan);

#endif
