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

enum { TT_POOL_AUTOSCALED_LOCATIONS_MAX = 16 };

static inline struct tt_str tt_node_annotation(yyjson_val *node, const char *name)
{
    return tt_json_str_of(yyjson_obj_get(tt_json_get(node, "metadata.annotations"), name));
}

/* Returns how long the drain of one of the pool's nodes may take. */
static inline uint64_t tt_pool_drain_timeout_ms(yyjson_val *pool)
{
    return (uint64_t)tt_json_get_i64(pool, "spec.nodeDrainTimeoutSeconds", 900) * 1000;
}

/* Returns the size of a pool before its ScalingBounds apply: spec.replicas, or more if the node
 * autoscaler requests it. Until the autoscaler has decided, the pool keeps its serving members. */
static inline int64_t tt_pool_size(yyjson_val *pool)
{
    int64_t least = tt_json_get_i64(pool, "spec.replicas", 0);
    int64_t most = tt_json_get_i64(pool, "spec.nodeAutoscaling.maxReplicas", 0);
    int64_t size = tt_json_get_i64(pool, "status.nodeAutoscaling.replicas",
                                   tt_json_get_i64(pool, "status.serving", 0));
    size = size < most ? size : most;
    return size > least ? size : least;
}

/* Returns the pool's Server template at `index`: spec.server for 0, then the entries of
 * spec.additionalLocations. Returns NULL past the last one. */
static inline yyjson_val *tt_pool_location(yyjson_val *pool, size_t index)
{
    return index == 0 ? tt_json_get(pool, "spec.server")
                      : yyjson_arr_get(tt_json_get(pool, "spec.additionalLocations"), index - 1);
}

static inline bool tt_server_is_spot(yyjson_val *spec)
{
    return yyjson_equals_str(yyjson_obj_get(spec, "purchaseOption"), "Spot");
}

#endif
