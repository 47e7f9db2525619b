/* Calls conversion webhooks to compute the other versions of an object that is about to be written
 * (model/crd/conversion.h). Used for writes by both clients and controllers.
 *
 * Ownership: as for struct tt_admission.
 * Thread: any.
 * Errors: TT_EPENDING as described in review.h. TT_EINTERNAL if the webhook is unreachable or its
 * response is invalid, in which case nothing is written.
 * Source: Kubernetes API, ConversionReview of apiextensions.k8s.io/v1. */
#ifndef API_ADMISSION_CONVERT_H
#define API_ADMISSION_CONVERT_H

#include "api/admission/review.h"

/* Calls the conversion webhook to convert a custom resource to its other API versions, and stores
 * the results in object->versions. `stored` is the item in admission->version that the object
 * replaces, or NULL for a create. If the content is unchanged, reuses the stored conversions
 * without calling the webhook. */
int tt_admit_convert(struct tt_admission *admission, struct tt_object *object,
                     const struct tt_item *stored, struct tt_err *err) TT_MUST_USE;

#endif
