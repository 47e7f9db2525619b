/* What cost reports and plans share.
 *
 * Ownership: as documented per function.
 * Thread: the worker's.
 * Errors: none. */
#ifndef API_ROUTES_COST_H
#define API_ROUTES_COST_H

#include "api/serve/request.h"
#include "model/cost/price.h"

/* Returns the prices of all PriceBooks in `version`, without a permission check. The result is
 * never NULL, and the caller frees it. */
struct tt_prices *api_prices_new(struct tt_version *version);
/* Returns the prices of all PriceBooks, which the caller frees. Returns NULL if there is no
 * PriceBook or the user may not get costreports.cost.tutti.dev in the namespace `ns`. */
struct tt_prices *api_plan_prices_new(struct api_request *rq, struct tt_version *version,
                                      struct tt_str ns);

#endif
