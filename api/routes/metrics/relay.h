/* Relays a request, after its authorization, to the leader or an agent with this server's
 * certificate, and returns the whole response to the client.
 *
 * Ownership: `relay` is the state of api_metrics_feature, and caches one HTTP client per peer.
 * Thread: the worker's.
 * Errors: TT_EUNAVAILABLE if the peer cannot be reached; TT_EBUSY if too many requests are open. */
#ifndef API_ROUTES_METRICS_RELAY_H
#define API_ROUTES_METRICS_RELAY_H

#include "api/serve/worker.h"

/* The feature's hooks. */
int api_relay_open(struct tt_api_worker *worker, void **ret_relay, struct tt_err *err);
void api_relay_tick(void *relay, struct tt_version *version);
void api_relay_close(void *relay);

/* Relays the request to the leader, and sets *ret_is_relayed, unless this server leads. */
int api_relay_to_leader(struct api_request *rq, bool *ret_is_relayed,
                        struct tt_err *err) TT_MUST_USE;
/* Serves nodes/NAME/proxy, for a fixed set of read-only paths. */
int api_relay_to_node(struct api_request *rq, struct tt_err *err) TT_MUST_USE;

#endif
