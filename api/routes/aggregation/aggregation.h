/* API aggregation: serves the group version of an APIService from an extension API server.
 *
 *   forward.c       forwards authorized requests
 *   availability.c  on the leader, checks each server and stores its resources
 *   documents.c     adds the stored resources to the discovery documents
 *
 * Ownership: results live in the given arena.
 * Thread: the worker's.
 * Errors: TT_EUNAVAILABLE if the extension API server cannot be reached. */
#ifndef API_ROUTES_AGGREGATION_AGGREGATION_H
#define API_ROUTES_AGGREGATION_AGGREGATION_H

#include "api/admission/webhook_call.h"
#include "api/routes/aggregation/front_proxy.h"
#include "api/serve/aggregation/api_service.h"
#include "api/serve/worker.h"

/* Followed by an APIService's name: its resources, as a JSON array of APIResourceDiscovery. */
#define AGGREGATION_RESOURCES_PREFIX "t/apiservice-resources/"
#define AGGREGATION_RESOURCES_END    "t/apiservice-resources0"

/* Reads the APIService's spec.service (default port 443), caBundle and insecureSkipTLSVerify into
 * *ret_endpoint, which borrows from `api_service`. Does not resolve the Service. Returns
 * TT_EUNAVAILABLE if caBundle cannot be decoded. */
int aggregation_endpoint(struct tt_arena *arena, yyjson_val *api_service,
                         struct tt_webhook_endpoint *ret_endpoint, struct tt_err *err) TT_MUST_USE;
/* Reports whether an APIService that names a Service exists for the group version, and this server
 * has no kind in it. Does not check that the extension API server is available. */
bool aggregation_serves(const struct api_request *rq, struct tt_str group, struct tt_str version);
/* Starts fetching the discovery or OpenAPI document at `prefix`/GROUP/VERSION from the extension
 * API server, as system:kube-aggregator instead of the caller, and responds with it later. `group`
 * and `version` must live as long as the request. The handler must return the result. */
int aggregation_forward_document(struct api_request *rq, const char *prefix, struct tt_str group,
                                 struct tt_str version, struct tt_err *err) TT_MUST_USE;

enum aggregation_document {
    AGGREGATION_DISCOVERY,  /* APIGroupDiscoveryList */
    AGGREGATION_GROUP_LIST, /* APIGroupList */
    AGGREGATION_GROUP,      /* APIGroup rq->path.group; empty if this server has no such group */
    AGGREGATION_OPENAPI,    /* the index of OpenAPI v3 */
};
/* Reports whether any APIService exists. */
bool aggregation_is_used(const struct api_request *rq);
/* Rewrites the JSON document in `buf` to include the group versions for which aggregation_serves is
 * true, from stored state only. A version that is not Available is omitted from the OpenAPI index,
 * and is Stale and has no resources in an APIGroupDiscoveryList. */
int aggregation_extend(struct api_request *rq, enum aggregation_document document,
                       struct tt_buf *buf, struct tt_err *err) TT_MUST_USE;
/* Converts an APIResourceList into a JSON array of APIResourceDiscovery. Copies only values of the
 * right type, so that one server cannot make discovery undecodable. Returns false if `list` is not
 * a JSON object or the result does not fit. */
bool aggregation_convert_resources(struct tt_arena *arena, struct tt_str list, struct tt_buf *out);

#endif
