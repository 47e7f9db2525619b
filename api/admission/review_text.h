/* Encodes AdmissionReview requests and decodes their responses.
 *
 * Ownership: decoded data lives in the arena.
 * Thread: any.
 * Errors: an invalid response is reported in `problem`, and the caller decides the outcome.
 * Source: Kubernetes API, admission.k8s.io/v1 and v1beta1. */
#ifndef API_ADMISSION_REVIEW_TEXT_H
#define API_ADMISSION_REVIEW_TEXT_H

#include "api/admission/review.h"

struct review_request {
    const struct tt_webhook *webhook; /* NULL for review_write_attributes */
    const struct tt_review *review;
    const struct tt_kind *as; /* version in which the object is presented */
};
/* Appends the AdmissionReview request for request->webhook to `buf` as JSON, with a new random uid
 * and as the user admission->subject, else admission->deputy, else system:kube-controller-manager.
 * admission->reviews must not be NULL. Sets *ret_uid_end to the offset in `buf` after the uid;
 * equivalent requests are identical from there on. Returns the AdmissionReview's apiVersion, a
 * static string. */
const char *review_write(struct tt_buf *buf, const struct review_request *request,
                         const struct tt_admission *admission, size_t *ret_uid_end);

/* Returns the `request` member of an AdmissionReview as a JSON object in the admission's arena,
 * without uid, object and oldObject, or NULL if the arena is full. admission->reviews must not be
 * NULL. */
yyjson_mut_val *review_attributes(const struct review_request *request,
                                  const struct tt_admission *admission);

struct review_response {
    const char *problem; /* why the response is invalid; NULL if valid */
    bool is_allowed;
    int code;                      /* TT_E* code of a denial */
    struct tt_str message, reason; /* of a denial; may be "" */
    struct tt_str patch;           /* JSON Patch; "" if none */
    yyjson_val *warnings;          /* array of strings; NULL if none */
};
/* Decodes the AdmissionReview response of a webhook call that completed with TT_OK into
 * *ret_response. Sets ret_response->problem if the response is invalid. */
void review_read(struct tt_arena *arena, const struct tt_webhook_call *call,
                 struct review_response *ret_response);

#endif
