/* Authorization rules for sites (other clusters). Internal to this directory.
 *
 * Ownership: borrows its arguments.
 * Thread: any.
 * Errors: none; anything that no rule allows is denied. */
#ifndef API_AUTH_SITE_H
#define API_AUTH_SITE_H

#include "api/auth/auth.h"

/* Reports whether the site named `site` may make the request: read its own Site and the Deliveries
 * in its namespace (TT_SITE_NAMESPACE followed by its name), update or patch their status, or get
 * or create its Site's link subresource. Depends only on names, so no stored object can widen a
 * site's permissions. */
bool auth_site_allowed(struct tt_str site, const struct tt_auth_request *request);

#endif
