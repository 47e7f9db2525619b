/* Resolves the target of a proxied request: "NAME", "NAME:PORT" or "SCHEME:NAME:PORT" of a Pod or
 * Service.
 *
 * Ownership: strings live in the request's arena.
 * Thread: the worker's.
 * Errors: those of tt_pod_port_find; TT_EBADREQUEST for any other form. */
#ifndef API_ROUTES_PODS_PROXY_TARGET_H
#define API_ROUTES_PODS_PROXY_TARGET_H

#include "api/resolver/pod.h"
#include "api/serve/worker.h"

struct api_proxy_target {
    struct tt_pod_port port; /* the selected pod and port */
    bool is_tls;             /* the scheme is https */
};
int api_proxy_find(struct api_request *rq, struct tt_version *version,
                   struct api_proxy_target *ret_target, struct tt_err *err) TT_MUST_USE;

#endif
