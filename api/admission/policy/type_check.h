/* Checks the expressions of a ValidatingAdmissionPolicy against the kinds that it matches.
 *
 * Ownership: borrows; the result is part of the policy.
 * Thread: any.
 * Errors: TT_ETOOLARGE if the arena is full. A type error is a warning.
 * Source: Kubernetes 1.34, status.typeChecking. */
#ifndef API_ADMISSION_POLICY_TYPE_CHECK_H
#define API_ADMISSION_POLICY_TYPE_CHECK_H

#include "api/admission/object.h"

/* Sets status.typeChecking and status.observedGeneration of `policy`, and adds to `issues`, which
 * may be NULL, each expression that fails for every kind. Does nothing for an object of another
 * kind. */
int admission_policy_check_types(const struct tt_kinds *kinds, struct tt_object *policy,
                                 struct tt_issues *issues, struct tt_err *err) TT_MUST_USE;

#endif
