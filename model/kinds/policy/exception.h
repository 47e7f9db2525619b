/* Decides whether a PolicyException exempts an object from a policy.
 *
 * Ownership: borrows.
 * Thread: any.
 * Errors: none; a malformed exception covers nothing. */
#ifndef MODEL_KINDS_POLICY_EXCEPTION_H
#define MODEL_KINDS_POLICY_EXCEPTION_H

#include "lib/json/json.h"

#define TT_POLICY_GROUP      "policy.tutti.dev"
#define TT_POLICY_EXCEPTIONS "policyexceptions"

enum { TT_EXCEPTION_DAYS_MAX = 90 };

struct tt_exception_query {
    struct tt_str policy;         /* name of a policy of any kind */
    struct tt_str kind, ns, name; /* of the object; ns is "" if it is cluster-scoped */
    yyjson_mut_val *labels;       /* of the object; may be NULL */
    uint64_t now_ms;              /* wall clock */
};
/* Returns the Unix time in milliseconds at which the PolicyException ends, or 0 if spec.expiresAt
 * is missing or invalid. Such an exception counts as expired. */
uint64_t tt_exception_expiry_ms(yyjson_val *exception);
/* Reports whether the PolicyException lists the policy in spec.policies, has not expired, and
 * selects the object: namespaces, kinds, names and matchLabels of spec.selector must all match. An
 * empty field matches every object, as does "*" in namespaces. A missing selector matches none. */
bool tt_exception_covers(yyjson_val *exception, const struct tt_exception_query *query);

#endif
