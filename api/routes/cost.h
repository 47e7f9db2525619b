/* What cost reports and plans share.
 *
 * Ownership: as documented per function.
 * Thread: the worker's.
 * Errors: none. */
#ifndef API_ROUTES_COST_H
#define API_ROUTES_COST_H

#include "api/serve/request.h"
#include "model/cost/price.h"

/* Returns the prices in `version`. The caller frees them. */
struct tt_prices *api_prices_new(struct tt_version *version);
/* Reports whether the caller may see the costs of the namespace `ns`, or of all if it is empty. */
bool api_may_read_costs(struct api_request *rq, struct tt_version *version, struct tt_str ns);

#endif
