/* Mirrors the user-written Endpoints of a Service without a selector to EndpointSlices, because
 * traffic routing reads only slices. Source: the Kubernetes EndpointSliceMirroring controller.
 *
 * Ownership: arguments are borrowed.
 * Thread: the engine's loop.
 * Errors: those of a pass (pass.h). */
#ifndef RECONCILER_CONTAINERS_NETWORK_MIRROR_H
#define RECONCILER_CONTAINERS_NETWORK_MIRROR_H

#include "reconciler/engine/pass.h"

/* Writes the slices that mirror the Service's Endpoints and deletes obsolete ones. Deletes all of
 * them if the Service has a selector, or if the Endpoints object is missing, being deleted,
 * labelled skip-mirror, controlled by a Service or default/kubernetes. */
int mirror_endpoints(struct tt_pass *pass, const struct tt_view *service,
                     struct tt_err *err) TT_MUST_USE;

#endif
