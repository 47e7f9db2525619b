/* A namespace is entitled to its requests plus an equal part of the memory that no pod requests. It
 * can borrow whatever else is available, including the unused requests of other namespaces. */
#include "agent/memory/budget.h"

#include "base/err.h"
#include "base/intmath.h"

enum { ENTITLEMENT_MIN = 64 << 20 };

struct memory_budget memory_budget_of(struct memory_supply supply, uint64_t used, uint64_t requests)
{
    TT_ASSERT(supply.namespace_count > 0);
    uint64_t total = supply.used + supply.available;
    uint64_t unrequested = total - tt_u64_min(total, supply.requests);
    uint64_t entitlement =
        tt_u64_max(requests + unrequested / supply.namespace_count, ENTITLEMENT_MIN);
    return (struct memory_budget){
        .entitlement = entitlement,
        /* The last eighth lets other namespaces grow until the next sample. */
        .limit = tt_u64_max(entitlement, used + supply.available / 8 * 7),
        /* The scores must change before the namespace reaches its limit. */
        .soft_limit = entitlement - (entitlement - requests) / 4,
        .persistent_limit = tt_u64_max(entitlement, requests + unrequested) + supply.available};
}
