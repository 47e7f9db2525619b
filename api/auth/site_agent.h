/* Recognizes the requests of this cluster's own site agent.
 *
 * Ownership: the arguments are borrowed.
 * Thread: any.
 * Errors: none. */
#ifndef API_AUTH_SITE_AGENT_H
#define API_AUTH_SITE_AGENT_H

#include "base/service_account.h"

#define TT_SITE_AGENT_NAMESPACE "tutti-site"

/* Reports whether `user` is an identity that tuttictl site join creates for a site agent. */
static inline bool tt_auth_is_site_agent(struct tt_str user)
{
    return tt_str_eq_c(user, "site") ||
           tt_str_eq_c(user, TT_SERVICE_ACCOUNT_PREFIX TT_SITE_AGENT_NAMESPACE ":tutti-site");
}

#endif
