/* Conversion webhooks: what an object that is about to be written is in the other versions of its
 * kind (model/crd/conversion.h). For whoever writes, clients and reconcilers alike.
 *
 * Ownership: as of tt_admission. Thread: any. Errors: TT_EPENDING as of review.h; TT_EINTERNAL when
 * the webhook cannot be asked or does not answer as it should: nothing is written then.
 * Source: Kubernetes API, ConversionReview of apiextensions.k8s.io/v1. */
#ifndef API_ADMISSION_CONVERT_H
#define API_ADMISSION_CONVERT_H

#include "api/admission/review.h"

/* Sets object->versions. stored: what it replaces, of admission->version; NULL: it is new. One that
 * says the same as before keeps what is there, and nobody is asked. */
int tt_admit_convert(struct tt_admission *admission, struct tt_object *object,
                     const struct tt_item *stored, struct tt_err *err) TT_MUST_USE;

#endif
