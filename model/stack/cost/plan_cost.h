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

/* Adds the line's change in cost, if the source has prices and the kind is billable. */
bool plan_cost_add(struct tt_plan_output *output, const struct tt_plan_line *line);
/* Returns the growth of output->monthly_change beyond `before` as a number, or NULL. */
yyjson_mut_val *plan_cost_since(const struct tt_plan_output *output, int64_t before);
/* Adds the member "cost" to `plan` if any line has changed a cost. */
bool plan_cost_finish(const struct tt_plan_output *output, yyjson_mut_val *plan);

#endif
