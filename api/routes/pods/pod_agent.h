/* Resolves a request's pod, container and agent, for logs and sessions.
 *
 * Ownership: strings live in the request's arena or are copied.
 * Thread: the worker's.
 * Errors: TT_ENOTFOUND; TT_EBADREQUEST for an invalid request; TT_EUNAVAILABLE if the node reports
 * no agent address. */
#ifndef API_ROUTES_PODS_POD_AGENT_H
#define API_ROUTES_PODS_POD_AGENT_H

#include "api/resolver/agent.h"
#include "api/serve/worker.h"

/* Looks up the pod that the request names, and the endpoint of its agent. */
int api_pod_agent(struct api_request *rq, struct tt_version *version, yyjson_val **ret_pod,
                  struct tt_agent_endpoint *ret_endpoint, struct tt_err *err) TT_MUST_USE;
/* Sets *ret_name to the regular, init or ephemeral container that the query names, or, if it names
 * none, to the pod's only regular container. Returns TT_EBADREQUEST if the name is unknown or the
 * pod has several to choose from. */
int api_pod_container(struct api_request *rq, yyjson_val *pod, struct tt_str *ret_name,
                      struct tt_err *err) TT_MUST_USE;

#endif
