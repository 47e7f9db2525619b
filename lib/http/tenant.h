/* Maps a user to the tenant whose limits the user shares. The ServiceAccounts of a namespace are
 * one tenant, because a tenant can create any number of them.
 *
 * Ownership: the result is borrowed from the argument.
 * Thread: any.
 * Errors: none. */
#ifndef LIB_HTTP_TENANT_H
#define LIB_HTTP_TENANT_H

#include "base/service_account.h"

/* Returns `user`, or "system:serviceaccount:NS:" for a ServiceAccount of the namespace NS.
 * Malformed ServiceAccount names are one tenant. */
static inline struct tt_str tt_http_tenant_of(struct tt_str user)
{
    const struct tt_str prefix = TT_STR(TT_SERVICE_ACCOUNT_PREFIX);
    if (!tt_str_starts(user, prefix)) {
        return user;
    }
    ptrdiff_t colon = tt_str_find(tt_str_skip(user, prefix.len), ':');
    return tt_str_head(user, prefix.len + (size_t)(colon + 1));
}

#endif
