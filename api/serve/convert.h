/* Converts stored custom resources for a request, through their conversion webhook.
 *
 * Ownership: the calls belong to the request (reviews.h).
 * Thread: the worker's.
 * Errors: TT_EPENDING: call api_reviews_send, and convert again when it resumes the request.
 * TT_EINTERNAL if the webhook failed. */
#ifndef API_SERVE_CONVERT_H
#define API_SERVE_CONVERT_H

#include "api/admission/convert.h"

struct api_request;

/* Replaces *text, a stored object, with its conversion to the API version `kind`, allocated in
 * `arena`. Leaves it unchanged if that needs no conversion webhook. Returns TT_EPENDING if the
 * webhook must be called first, or TT_EUNAVAILABLE if it must but the API has no webhook caller. */
int api_convert(struct api_request *rq, const struct tt_kind *kind, enum tt_convert_mode mode,
                struct tt_arena *arena, struct tt_str *text, struct tt_err *err) TT_MUST_USE;
/* Discards the request's webhook responses and restarts its deadline for webhooks. A list or watch
 * calls it before each batch of conversions, when no call is in flight. rq->reviews must be set, as
 * it is after TT_EPENDING. */
void api_convert_restart(struct api_request *rq);

#endif
