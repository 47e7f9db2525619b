/* Divides a node's memory among its namespaces. All amounts are bytes. See ADR 0574.
 *
 * Ownership: plain values.
 * Thread: any.
 * Errors: none. */
#ifndef AGENT_MEMORY_BUDGET_H
#define AGENT_MEMORY_BUDGET_H

#include <stddef.h>
#include <stdint.h>

struct memory_supply {
    uint64_t available;      /* free or reclaimable, minus a margin */
    uint64_t used, requests; /* of all namespaces */
    size_t namespace_count;
};
struct memory_budget {
    uint64_t entitlement;      /* what the namespace can use without borrowing */
    uint64_t limit;            /* of the namespace's cgroup; never below its requests */
    uint64_t soft_limit;       /* beyond it, the pods that exceed their requests are killed first */
    uint64_t persistent_limit; /* for the usage that would remain after those kills */
};
/* Returns the budget of a namespace. `supply` includes that namespace. */
struct memory_budget memory_budget_of(struct memory_supply supply, uint64_t used,
                                      uint64_t requests);

#endif
