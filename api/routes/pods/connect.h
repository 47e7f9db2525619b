/* Webhooks' say in what connects to something (CONNECT): sessions, forwarded ports, the proxy.
 *
 * Ownership: of the request's arena. Thread: that of the worker. Errors: TT_EPENDING: they have to
 * be asked first (api_reviews_ask); a refusal in their own words. */
#ifndef API_ROUTES_PODS_CONNECT_H
#define API_ROUTES_PODS_CONNECT_H

#include "api/serve/worker.h"

int api_connect_review(struct api_request *rq, struct tt_version *version,
                       struct tt_err *err) TT_MUST_USE;

#endif
