/* Keeps the hub's tenants from exposing services at a site that does not restrict them, unless the
 * site's administrator has allowed it (ADR 0889). Kubernetes lets any Ingress claim any host, and
 * any load balancer request any address and port.
 *
 * Ownership: as in run.h.
 * Thread: the clients' loop.
 * Errors: reject or end the run. */
#ifndef AGENT_SITE_EXPOSURE_H
#define AGENT_SITE_EXPOSURE_H

#include "agent/site/run.h"

/* With the value "true" on a Namespace of the site, these allow a hub tenant's objects. */
#define EXPOSURE_INGRESSES_LABEL      "site.tutti.dev/allow-ingresses"
#define EXPOSURE_LOAD_BALANCERS_LABEL "site.tutti.dev/allow-load-balancers"

/* Returns the label that a tenant's `object`, as it will be written, requires, or NULL. */
const char *exposure_label(const struct tt_api_resource *resource, yyjson_mut_val *object);
/* Reports whether the Namespace `ns` has `label`, or its users are trusted. */
bool exposure_is_allowed(yyjson_val *ns, const char *label);
/* Calls `write` if the run may write run->body, possibly before returning. Otherwise rejects or
 * ends the run. */
void exposure_check(struct run *run, void (*write)(struct run *run));

#endif
