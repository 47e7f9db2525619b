/* Runs admission webhooks for CONNECT requests: sessions, port forwarding and the proxy.
 *
 * Ownership: allocates in the request's arena.
 * Thread: the worker's.
 * Errors: TT_EPENDING if webhooks must be called first (api_reviews_send); otherwise a webhook's
 * rejection. */
#ifndef API_ROUTES_PODS_CONNECT_H
#define API_ROUTES_PODS_CONNECT_H

#include "api/serve/worker.h"

int api_connect_review(struct api_request *rq, struct tt_version *version,
                       struct tt_err *err) TT_MUST_USE;

#endif
