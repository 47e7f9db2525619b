/* Declarations shared by token reviews and access reviews.
 *
 * Ownership: `object` lives in the request's arena.
 * Thread: the worker's.
 * Errors: as for request handlers. */
#ifndef API_ROUTES_AUTH_REVIEW_H
#define API_ROUTES_AUTH_REVIEW_H

#include "api/serve/request.h"

/* Starts handling the TokenReview `object`. Later, once the store version is up to date,
 * authenticates spec.token and responds with the result. Returns TT_EBADREQUEST, without
 * responding, if the token is empty. */
int api_review_token(struct api_request *rq, const struct tt_object *object,
                     struct tt_err *err) TT_MUST_USE;

#endif
