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

/* Calls `write` if the run may write run->body, possibly before returning. Otherwise rejects or
 * ends the run. */
void exposure_check(struct run *run, void (*write)(struct run *run));

#endif
