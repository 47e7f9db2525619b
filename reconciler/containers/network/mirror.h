/* Endpoints that people write for a Service without a selector, as EndpointSlices: whoever leads
 * traffic reads only these.
 *
 * Ownership: borrows. Thread: the plan's. Errors: those of pass.h. Source: Kubernetes, the
 * EndpointSliceMirroring controller. */
#ifndef RECONCILER_CONTAINERS_NETWORK_MIRROR_H
#define RECONCILER_CONTAINERS_NETWORK_MIRROR_H

#include "reconciler/engine/pass.h"

/* Plans the slices that the Service's Endpoints amount to; those that mirror nothing any more go,
 * as all do once the Service has a selector. */
int mirror_endpoints(struct tt_pass *pass, const struct tt_view *service,
                     struct tt_err *err) TT_MUST_USE;

#endif
