/* The contract between the ServerPool controller and the node autoscaler (ADR 0383).
 *
 * Ownership: results borrow from the arguments.
 * Thread: any.
 * Errors: none. */
#ifndef MODEL_KINDS_INFRA_NODE_POOL_H
#define MODEL_KINDS_INFRA_NODE_POOL_H

#include "lib/json/json.h"

/* On a Node, names the pool member that it belongs to, as NAMESPACE/NAME. */
#define TT_NODE_SERVER_ANNOTATION "infra.tutti.dev/server"
/* On a Node that the node autoscaler has cordoned: TT_NODE_DRAINING or TT_NODE_DRAINED. */
#define TT_NODE_DRAIN_ANNOTATION "infra.tutti.dev/drain"
#define TT_NODE_DRAINING         "Draining"
#define TT_NODE_DRAINED          "Drained"

/* These limits include spec.server. */
enum { TT_POOL_LOCATIONS_MAX = 128, TT_POOL_AUTOSCALED_LOCATIONS_MAX = 16 };

/* Returns the value of an object's annotation, or "". */
struct tt_str tt_node_annotation(yyjson_val *node, const char *name);

/* Returns the pool's spec.nodeDrainTimeoutSeconds (default: 900) in milliseconds. */
uint64_t tt_pool_drain_timeout_ms(yyjson_val *pool);

/* Reports whether the pool's spec.volumeRetentionPolicy is Retain, the default. */
bool tt_pool_retains_volumes(yyjson_val *pool);

/* Returns the desired size of a pool before its ScalingBounds apply: the autoscaler's
 * status.nodeAutoscaling.replicas (status.replicas if that is unset), at most
 * spec.nodeAutoscaling.maxReplicas and at least spec.replicas. Returns spec.replicas if the pool
 * has no node autoscaling. */
int64_t tt_pool_size(yyjson_val *pool);

/* Returns the pool's Server template at `index`: spec.server for 0, then the entries of
 * spec.additionalLocations. Returns NULL past the last one, and past TT_POOL_LOCATIONS_MAX, which
 * a stored pool may exceed. */
yyjson_val *tt_pool_location(yyjson_val *pool, size_t index);

/* Reports whether a Server spec requests spot capacity. */
bool tt_server_is_spot(yyjson_val *spec);

#endif
