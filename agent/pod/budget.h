/* What one pod may cost the agent's loop at a time: work is counted, not only size.
 *
 * A pod's author says how long its lists are and how often they name each other, so a few hundred
 * kilobytes can ask for hours. Whatever looks things up by a name that a pod gives pays for what it
 * looks at; when the budget is spent the pod fails to start, with a message, and the agent goes on.
 * Ownership: owns an index of the object it looked into last; fini ends it. Objects are borrowed
 * until then. Thread: one. Errors: TT_ETOOLARGE when it is spent. */
#ifndef AGENT_POD_BUDGET_H
#define AGENT_POD_BUDGET_H

#include "base/map.h"
#include "lib/json/json.h"

enum { BUDGET_WORK = 1 << 20 }; /* entries looked at, or 16 bytes copied: some milliseconds */
struct budget {
    uint64_t left;       /* of BUDGET_WORK */
    yyjson_val *object;  /* looked into last; NULL: none */
    struct tt_map *keys; /* its members by name; NULL: not worth it yet */
    size_t looks;        /* into that object, one after the other */
};

void budget_init(struct budget *budget);
void budget_fini(struct budget *budget);
int budget_spend(struct budget *budget, uint64_t work, struct tt_err *err) TT_MUST_USE;
/* The member of an object by name; ret_value NULL: it has none. */
int budget_member(struct budget *budget, yyjson_val *object, struct tt_str name,
                  yyjson_val **ret_value, struct tt_err *err) TT_MUST_USE;

#endif
