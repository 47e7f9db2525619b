/* What reviews of tokens and of rights share.
 *
 * Ownership: object lives in the request's arena. Thread: the worker's. Errors: as handlers. */
#ifndef API_ROUTES_AUTH_REVIEW_H
#define API_ROUTES_AUTH_REVIEW_H

#include "api/serve/request.h"

/* Answers a TokenReview (token_review.c). */
int api_review_token(struct api_request *rq, const struct tt_object *object,
                     struct tt_err *err) TT_MUST_USE;

#endif
