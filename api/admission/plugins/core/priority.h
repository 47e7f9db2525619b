/* The PriorityClass checks that apply to both pods and pod templates.
 *
 * Ownership: arguments are borrowed.
 * Thread: any.
 * Errors: TT_EFORBIDDEN names the class that is not granted. */
#ifndef API_ADMISSION_PLUGINS_CORE_PRIORITY_H
#define API_ADMISSION_PLUGINS_CORE_PRIORITY_H

#include "api/admission/object.h"

/* Checks that the writer of `object` may name the class of `pod`, which is the object itself or its
 * pod template. A class that does not exist yet could get any value, so it needs a grant. */
int admission_check_priority_use(struct tt_admission *admission, const struct tt_object *object,
                                 yyjson_mut_val *pod, struct tt_err *err) TT_MUST_USE;
/* Sets *ret_has_left to whether an update takes `pod`, a pod or a pod template, out of every quota
 * that granted its class. A quota can have further scopes, such as NotTerminating. */
int admission_leaves_priority_quota(struct tt_admission *admission, struct tt_str ns,
                                    yyjson_mut_val *pod, yyjson_mut_val *old, bool *ret_has_left,
                                    struct tt_err *err) TT_MUST_USE;
/* Implements tt_admission_warn_priority for an object that has a pod template. */
void admission_warn_unlimited_class(const struct tt_admission *admission,
                                    const struct tt_object *object, struct tt_issues *warnings);

#endif
