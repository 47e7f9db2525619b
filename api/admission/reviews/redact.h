/* Keeps secret values out of the messages of admission policies and webhooks. Controllers copy a
 * rejection to statuses and Events, which users can read without access to the Secret.
 *
 * Ownership: arguments are borrowed.
 * Thread: the admission's.
 * Errors: a message that cannot be searched is replaced as a whole. */
#ifndef API_ADMISSION_REVIEWS_REDACT_H
#define API_ADMISSION_REVIEWS_REDACT_H

#include "api/admission/review.h"

/* Returns `message`, or a copy in the admission's arena with "(sensitive value)" in place of the
 * values of a Secret or of a Stack's sensitive parameters, in the new and the old object. That
 * includes a Secret or Stack in a Delivery. */
struct tt_str admission_redact(const struct tt_admission *admission, const struct tt_review *review,
                               struct tt_str message);

#endif
