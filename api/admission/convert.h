/* Calls conversion webhooks, for a stored object that is read in another version and for an object
 * that is about to be written (model/crd/conversion.h). Used by both clients and controllers.
 *
 * Ownership: as for struct tt_admission.
 * Thread: any.
 * Errors: TT_EPENDING as described in review.h. TT_EINTERNAL if the webhook is unreachable or its
 * response is invalid, in which case nothing is written.
 * Source: Kubernetes API, ConversionReview of apiextensions.k8s.io/v1. */
#ifndef API_ADMISSION_CONVERT_H
#define API_ADMISSION_CONVERT_H

#include "api/admission/review.h"

/* Sets object->versions to a custom resource's other API versions, as its conversion webhook
 * returns them; clears it if the kind has no such webhook. `stored` is the item in
 * admission->version that the object replaces, or NULL for a create. If the content is unchanged,
 * reuses the stored conversions. Returns TT_EPENDING if the webhook must be called first, or
 * TT_EUNAVAILABLE if it must but admission->reviews is NULL. */
int tt_admit_convert(struct tt_admission *admission, struct tt_object *object,
                     const struct tt_item *stored, struct tt_err *err) TT_MUST_USE;

/* Converts `object` in place to the version `target` with its conversion webhook. Keeps its
 * metadata, other than labels and annotations. Fails like tt_admit_convert. */
int tt_convert_object(struct tt_admission *admission, struct tt_object *object,
                      const struct tt_kind *target, struct tt_err *err) TT_MUST_USE;

enum tt_convert_mode {
    TT_CONVERT_CACHED, /* use a valid cached conversion */
    TT_CONVERT_FRESH,  /* use one only for the storage version */
};
/* Makes *text, a stored object, readable in the API version `kind`. Leaves it unchanged if that
 * needs no webhook. Otherwise replaces it with the webhook's result in admission->arena, whose
 * metadata begins at the offset kind->head.len. Uses only the arena and the reviews of `admission`.
 * Returns TT_EPENDING if the webhook must be called first, or TT_EUNAVAILABLE if it must but
 * admission->reviews is NULL. */
int tt_convert_stored(struct tt_admission *admission, const struct tt_kind *kind,
                      enum tt_convert_mode mode, struct tt_str *text,
                      struct tt_err *err) TT_MUST_USE;
/* Converts `object`, whose content equals that of the `stored` object, to the storage version,
 * without cached conversions. Takes the content from `stored`, which avoids a lossy round trip.
 * Replaces object->root instead of modifying it. Fails like tt_admit_convert. */
int tt_convert_unchanged(struct tt_admission *admission, struct tt_object *object,
                         struct tt_str stored, struct tt_err *err) TT_MUST_USE;

#endif
