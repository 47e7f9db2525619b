/* The way to a pod's agent: for what only its node has (logs, sessions).
 *
 * Ownership: texts live in the request's arena or are copied. Thread: that of the worker.
 * Errors: TT_ENOTFOUND, TT_EBADREQUEST for what the client should ask otherwise, TT_EUNAVAILABLE
 * for a node that does not say where its agent is. */
#ifndef API_ROUTES_PODS_POD_AGENT_H
#define API_ROUTES_PODS_POD_AGENT_H

#include "api/resolver/agent.h"
#include "api/serve/worker.h"

/* The pod that the request is about, and where its agent is. */
int api_pod_place(struct api_request *rq, struct tt_version *version, yyjson_val **ret_pod,
                  struct tt_agent_place *ret_place, struct tt_err *err) TT_MUST_USE;
/* The container that the query names, or the only one. */
int api_pod_container(struct api_request *rq, yyjson_val *pod, struct tt_str *ret_name,
                      struct tt_err *err) TT_MUST_USE;

#endif
