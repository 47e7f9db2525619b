/* The parts of the RoleEscalation plugin that other admission checks use.
 *
 * Ownership: borrows its arguments.
 * Thread: any.
 * Errors: TT_EFORBIDDEN names the missing permission. */
#ifndef API_ADMISSION_PLUGINS_AUTH_ROLES_H
#define API_ADMISSION_PLUGINS_AUTH_ROLES_H

#include "api/admission/object.h"

/* Checks that admission->subject may grant the permissions of the role or binding `object`. Without
 * a subject, checks admission->deputy as for the controller's write. Does not check that `object`
 * fits within the limits of its namespace. */
int admission_authorize_grant(struct tt_admission *admission, const struct tt_object *object,
                              struct tt_err *err) TT_MUST_USE;
/* Repeats admission_authorize_grant for a Role or RoleBinding outside its Stack's namespace, and
 * defers to the controller's write what the users of that namespace can make fail: a binding to a
 * Role, and every check once *work, which the calls of a request share, exceeds the limit. */
int admission_reauthorize_grant(struct tt_admission *admission, const struct tt_object *object,
                                size_t *work, struct tt_err *err) TT_MUST_USE;
/* Checks that admission->subject has the permissions of the stored role `ref`, or the verb
 * escalate, if a Stack or Placement manages it or the subject is a tenant. Accepts any other
 * object of the RBAC group. */
int admission_authorize_role_removal(struct tt_admission *admission,
                                     const struct tt_object_ref *ref,
                                     struct tt_err *err) TT_MUST_USE;
/* Returns the work that the pass of `deputy` has spent on the grants in `ns`, in units of
 * admission->grant_work, or NULL if it is not counted. */
size_t *admission_grant_work_in(const struct tt_deputy *deputy, struct tt_str ns);
/* Reports whether admission->subject has every permission on resources that the stored `role`
 * grants in `ns` ("" for cluster-wide). Returns false if the request exceeds its work limit. */
bool admission_holds_role(struct tt_admission *admission, const struct tt_item *role,
                          struct tt_str ns);

#endif
