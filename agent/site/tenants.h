/* Requests that a tutti site mark the namespaces of the hub's tenants, if no write of a placed
 * object does so (ADR 0762).
 *
 * Ownership: keeps the client and the clock. Each request in flight holds a reference.
 * Thread: the client's loop.
 * Errors: kept for tenants_describe_failure; the next resync of a Delivery retries. */
#ifndef AGENT_SITE_TENANTS_H
#define AGENT_SITE_TENANTS_H

#include "api/client/api_client.h"
#include "base/clock.h"

struct tenants;
struct tenants *tenants_new(struct tt_api_client *local, const struct tt_clock *clock);
/* Sends the request for the namespace of a placed object, unless one was sent recently. */
void tenants_mark(struct tenants *tenants, const struct tt_api_resource *resource, struct tt_str ns,
                  struct tt_str name);
/* Appends one recent failure to `text`, after "; " if that is not empty. */
void tenants_describe_failure(const struct tenants *tenants, struct tt_buf *text);
void tenants_unref(struct tenants *tenants);

#endif
