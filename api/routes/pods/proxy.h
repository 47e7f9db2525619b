/* Sends a client's request to a pod through the agent of its node, and streams the response back.
 *
 * Ownership: the call is copied.
 * Thread: the worker's.
 * Errors: TT_EBUSY if too many connections to agents are open. */
#ifndef API_ROUTES_PODS_PROXY_H
#define API_ROUTES_PODS_PROXY_H

#include "api/resolver/pod.h"
#include "api/serve/worker.h"
#include "lib/tls/pipe.h"

struct api_proxy_call {
    struct tt_str ns; /* of the pod */
    struct tt_pod_port port;
    struct tt_str host, path, query;
    struct tt_str headers; /* additional lines, each ending in CRLF */
    bool is_tls;
    struct tt_tls_pipe_config tls; /* without `request` */
    /* The pod is an extension API server: its redirects are refused, and only the response headers
     * of the Kubernetes API reach the client. */
    bool is_api;
};
/* Starts the call with the request's method and body, and later streams the pod's response to the
 * client. Of the client's headers, forwards only Accept, Content-Type and If-None-Match. Unless
 * call->is_api is set, adds the proxy prefix to root-relative redirects and HTML links. Uses rq->op
 * and rq->cleanup. Does not authorize the request. */
int api_proxy_send(struct api_request *rq, const struct api_proxy_call *call,
                   struct tt_err *err) TT_MUST_USE;

#endif
