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

/* Sets *ret_is_relayed to false and does nothing else if this server is the leader. Otherwise sets
 * it to true, relays the request (a GET or POST) to the leader and responds later. Returns
 * TT_EUNAVAILABLE instead of relaying if no leader is known or the caller is a server. */
int api_relay_to_leader(struct api_request *rq, bool *ret_is_relayed,
                        struct tt_err *err) TT_MUST_USE;
/* Charges the later steps of a request that another server has relayed to the CPU account of the
 * original caller, because servers are exempt. Does nothing for other requests. */
int api_relay_charge_caller(struct api_request *rq, struct tt_err *err) TT_MUST_USE;
/* Serves nodes/NAME/proxy: GET of /healthz, /logs/, /metrics/resource, /stats/summary and /pods,
 * else TT_ENOTFOUND. /logs/ also requires permission to get nodes/log. /pods is not relayed, but
 * served and authorized as a list of the node's pods. */
int api_relay_to_node(struct api_request *rq, struct tt_err *err) TT_MUST_USE;

#endif
