/* Mirrors the user-written Endpoints of a Service without a selector to EndpointSlices, because
 * traffic routing reads only slices. Source: the Kubernetes EndpointSliceMirroring controller.
 *
 * Ownership: arguments are borrowed.
 * Thread: the engine's loop.
 * Errors: those of a pass (pass.h). */
#ifndef RECONCILER_CONTAINERS_NETWORK_MIRROR_H
#define RECONCILER_CONTAINERS_NETWORK_MIRROR_H

#include "reconciler/engine/pass.h"

/* Marks the Endpoints that the endpoints controller created. Source: Kubernetes 1.33. */
#define ENDPOINTS_MANAGER_LABEL "endpoints.kubernetes.io/managed-by"
#define ENDPOINTS_MANAGER       "endpoint-controller"

/* Adds writes for the EndpointSlices that mirror the first eight subsets of the Service's Endpoints
 * (one slice of up to 1000 addresses per subset and IP family), and deletes obsolete mirror slices.
 * Deletes all mirror slices if the Service has a selector or is default/kubernetes, or if the
 * Endpoints object is missing, being deleted or labelled skip-mirror. Omits the addresses that
 * the endpoints controller wrote while the Service had a selector. */
int mirror_endpoints(struct tt_pass *pass, const struct tt_view *service,
                     struct tt_err *err) TT_MUST_USE;

#endif
