/* Limits the work that one pod can cause on the agent's loop in a single operation.
 *
 * A pod's author controls the length of its lists and how often they reference each other, so a few
 * hundred kilobytes can demand hours of work. Every lookup by a pod-supplied name is charged for
 * the entries it visits. If the budget runs out, the pod fails to start with an error and the agent
 * continues.
 *
 * Ownership: owns an index of the last object searched; objects are borrowed until budget_fini.
 * Thread: a single thread.
 * Errors: TT_ETOOLARGE when the budget is exhausted. */
#ifndef AGENT_POD_BUDGET_H
#define AGENT_POD_BUDGET_H

#include "base/map.h"
#include "lib/json/json.h"

enum { BUDGET_WORK = 1 << 20 }; /* a few ms; unit: one entry or 16 bytes */
struct budget {
    uint64_t left;       /* remaining work */
    yyjson_val *object;  /* last object searched; NULL = none */
    struct tt_map *keys; /* index of `object`; NULL until built */
    size_t lookups;      /* consecutive lookups in `object` */
};

void budget_init(struct budget *budget);
void budget_fini(struct budget *budget);
int budget_spend(struct budget *budget, uint64_t work, struct tt_err *err) TT_MUST_USE;
/* Looks up the member `name` of a JSON object and deducts the lookup's cost from the work budget.
 * Sets *ret_value to NULL if it is absent. Returns TT_ETOOLARGE if the budget is exhausted. */
int budget_member(struct budget *budget, yyjson_val *object, struct tt_str name,
                  yyjson_val **ret_value, struct tt_err *err) TT_MUST_USE;

#endif
