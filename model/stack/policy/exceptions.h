/* Finds the stored PolicyException that exempts an object from a policy.
 *
 * Ownership: results borrow from the version.
 * Thread: any.
 * Errors: none; an exception that cannot be read covers nothing. */
#ifndef MODEL_STACK_POLICY_EXCEPTIONS_H
#define MODEL_STACK_POLICY_EXCEPTIONS_H

#include "model/kinds/policy/exception.h"
#include "store/version.h"

/* Returns the name of the first unexpired PolicyException in `version` that lists query->policy and
 * selects the queried object (tt_exception_covers), or "". Scans all exceptions, so call it only
 * once the policy is about to have an effect. */
struct tt_str tt_exceptions_find(struct tt_version *version,
                                 const struct tt_exception_query *query);

#endif
