/* Interprets the responses of the site agent's API servers. A proxy in front of a server can
 * respond with 404, or with 200 and any body, while it has no route to that server.
 *
 * Ownership: all arguments are borrowed; an arena receives the parsed response.
 * Thread: any.
 * Errors: a response that cannot be parsed has none of the reported properties. */
#ifndef AGENT_SITE_RESPONSE_H
#define AGENT_SITE_RESPONSE_H

#include "api/client/api_client.h"
#include "lib/json/json.h"

/* The discovery path of a group that only tutti serves. */
#define RESPONSE_TUTTI_PATH "/apis/site.tutti.dev/v1"

/* Returns the root of a response, or NULL if it is not JSON. */
yyjson_val *response_parse(struct tt_arena *arena, struct tt_str response);
/* Returns the response, without optional escapes if it is too large to parse with them. Kubernetes
 * encodes each of "<", ">" and "&" in six bytes. The result borrows from an argument. */
struct tt_str response_compact(struct tt_str response, struct tt_buf *buf);
/* Reports whether the response is a named object. */
bool response_is_object(struct tt_arena *arena, struct tt_str response);
/* Reports whether the response is a 404 with a Status, which confirms that an object is missing.
 * Kubernetes responds without a Status if it does not serve the kind. */
bool response_is_not_found(struct tt_arena *arena, int status, struct tt_str response);
/* Reports whether the response is a Status with the cause ClusterPaused. */
bool response_reports_pause(struct tt_arena *arena, struct tt_str response);
/* Reports whether the response is the APIResourceList of RESPONSE_TUTTI_PATH. */
bool response_is_tutti(struct tt_arena *arena, struct tt_str response);
/* Reports whether the response is an APIResourceList that lacks the resource. */
bool response_lacks_resource(struct tt_arena *arena, struct tt_str response,
                             const struct tt_api_resource *resource);
/* Reports whether the response is an APIGroupList that lacks the resource's group or version. */
bool response_lacks_version(struct tt_arena *arena, struct tt_str response,
                            const struct tt_api_resource *resource);

#endif
