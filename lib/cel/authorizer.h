/* Kubernetes' authorizer library, with which an expression checks a permission:
 *   authorizer.group('apps').resource('deployments').namespace('a').check('create').allowed()
 * The host provides the variable as {.type = TT_CEL_AUTHORIZER, .access = access}.
 *
 * Ownership: the host owns the access, which must outlive the evaluation.
 * Thread: the evaluation's.
 * Errors: none; a check that cannot be made is denied. */
#ifndef LIB_CEL_AUTHORIZER_H
#define LIB_CEL_AUTHORIZER_H

#include "lib/cel/cel.h"

enum tt_cel_attribute {
    TT_CEL_ACCESS_GROUP,
    TT_CEL_ACCESS_RESOURCE,
    TT_CEL_ACCESS_SUBRESOURCE,
    TT_CEL_ACCESS_NAMESPACE,
    TT_CEL_ACCESS_NAME,
    TT_CEL_ACCESS_SELECTOR, /* a field or label selector; RBAC does not use it */
    TT_CEL_ACCESS_PATH,     /* if set, the check is for a non-resource path */
    TT_CEL_ACCESS_VERB,
    TT_CEL_ACCESS_ACCOUNT_NAMESPACE,
    TT_CEL_ACCESS_ACCOUNT, /* if `has_account`, the ServiceAccount to check instead of the user */
    TT_CEL_ACCESS_ATTRIBUTES,
};
/* A permission. In the host's variable, the attributes are those of authorizer.requestResource. */
struct tt_cel_access {
    struct tt_str attributes[TT_CEL_ACCESS_ATTRIBUTES];
    bool has_account;
    bool (*is_allowed)(const struct tt_cel_access *access);
    void *ctx;
};

#endif
