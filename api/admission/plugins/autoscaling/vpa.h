/* The permission that a VerticalPodAutoscaler needs in order to apply its recommendations.
 *
 * Ownership: arguments are borrowed.
 * Thread: any.
 * Errors: TT_EFORBIDDEN names the missing permission. */
#ifndef API_ADMISSION_PLUGINS_AUTOSCALING_VPA_H
#define API_ADMISSION_PLUGINS_AUTOSCALING_VPA_H

#include "api/admission/object.h"

/* Checks that admission->subject, if any, may patch the Server that is the `target` of a VPA or,
 * for any other target, pods/resize in `ns`. */
int tt_authorize_vpa(struct tt_admission *admission, struct tt_str ns, yyjson_val *target,
                     struct tt_err *err) TT_MUST_USE;

#endif
