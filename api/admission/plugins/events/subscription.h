/* Authorizes Subscriptions and publishing for controllers that act for a user (deputy.h).
 *
 * Ownership: borrows its arguments.
 * Thread: any.
 * Errors: TT_EFORBIDDEN names the missing permission. */
#ifndef API_ADMISSION_PLUGINS_EVENTS_SUBSCRIPTION_H
#define API_ADMISSION_PLUGINS_EVENTS_SUBSCRIPTION_H

#include "api/admission/object.h"

/* Checks that admission->subject, if any, has the permission in `ns` that each field set in a
 * Subscription's `spec` requires: get topics/events for spec.topic and, for the target, create
 * topics/publish (Topic), create services/proxy (Service), get the Secret (HTTP), create executions
 * (workflow) or create statemachines (Function). */
int tt_authorize_subscription(struct tt_admission *admission, struct tt_str ns, yyjson_val *spec,
                              struct tt_err *err) TT_MUST_USE;
/* Checks that admission->subject, if any, may create topics/publish for `topic` in `ns`, or for all
 * Topics in `ns` if `topic` is empty. */
int tt_authorize_publish(struct tt_admission *admission, struct tt_str ns, struct tt_str topic,
                         struct tt_err *err) TT_MUST_USE;

#endif
