/* Parses the user name of a ServiceAccount, "system:serviceaccount:NAMESPACE:NAME".
 *
 * Ownership: the results are borrowed from the argument.
 * Thread: any.
 * Errors: none. */
#ifndef BASE_SERVICE_ACCOUNT_H
#define BASE_SERVICE_ACCOUNT_H

#include "base/str.h"

#define TT_SERVICE_ACCOUNT_PREFIX "system:serviceaccount:"

/* Splits `user` into a namespace and a name. Returns false, and sets both to "", if `user` lacks
 * the prefix or either part. */
static inline bool tt_service_account_parse(struct tt_str user, struct tt_str *ret_ns,
                                            struct tt_str *ret_name)
{
    const struct tt_str prefix = TT_STR(TT_SERVICE_ACCOUNT_PREFIX);
    struct tt_str name = tt_str_skip(user, prefix.len), ns = TT_STR("");
    bool is_account =
        tt_str_starts(user, prefix) && tt_str_cut(&name, ':', &ns) && ns.len > 0 && name.len > 0;
    *ret_ns = is_account ? ns : TT_STR("");
    *ret_name = is_account ? name : TT_STR("");
    return is_account;
}

#endif
