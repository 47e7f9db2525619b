/* Detects and authorizes the requests that make a site delete or retain a placed object (ADR 0873).
 *
 * Ownership: the functions borrow their arguments.
 * Thread: any.
 * Errors: TT_EFORBIDDEN, with a message that names the missing permission. */
#ifndef API_ADMISSION_PLUGINS_SITE_WITHDRAWAL_H
#define API_ADMISSION_PLUGINS_SITE_WITHDRAWAL_H

#include "api/admission/plugin.h"

/* Reports whether the cluster has a Site. Returns true if the search fails. */
bool admission_is_hub(const struct tt_admission *admission);
/* Reports whether any site has a Delivery of the object, even a withdrawn one. Returns true if the
 * search fails. */
bool admission_is_delivered(const struct tt_admission *admission, const struct tt_object *object);
/* Reports whether any site has a Delivery from the namespace `ns`. Returns true if the search
 * fails. */
bool admission_has_deliveries(const struct tt_admission *admission, struct tt_str ns);
/* Reports whether a site may have the object. An expanded Stack has no Delivery of its own, so any
 * Delivery from a Stack's namespace counts. Returns true if the search fails. */
bool admission_may_be_placed(const struct tt_admission *admission, const struct tt_object *object);
/* Reports whether a site has the object or, through a Placement that expands Stacks, may have a
 * Stack's objects. Returns true if the search fails. */
bool admission_is_placed(const struct tt_admission *admission, const struct tt_object *object);
/* Authorizes a client's request that can make a site delete or retain `object`, with `check`, the
 * callback authorize_deletion of its plugin. Passes if admission->subject is NULL. */
TT_MUST_USE int admission_authorize_withdrawal(struct tt_admission *admission,
                                               const struct tt_object *object,
                                               admission_deletion_check *check, struct tt_err *err);
/* Reports whether an update of a placed object's labels, annotations or finalizers can make a site
 * delete or retain it. */
bool admission_affects_sites(const struct tt_admission *admission, const struct tt_object *object,
                             const struct tt_object *old);

#endif
