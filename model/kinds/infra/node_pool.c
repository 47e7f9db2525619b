/* Reads the fields of pools, Servers and Nodes that the pool controller and the node autoscaler
 * must interpret alike. */
#include "model/kinds/infra/node_pool.h"

struct tt_str tt_node_annotation(yyjson_val *node, const char *name)
{
    return tt_json_str_of(yyjson_obj_get(tt_json_get(node, "metadata.annotations"), name));
}

uint64_t tt_pool_drain_timeout_ms(yyjson_val *pool)
{
    return (uint64_t)tt_json_get_i64(pool, "spec.nodeDrainTimeoutSeconds", 900) * 1000;
}

bool tt_pool_retains_volumes(yyjson_val *pool)
{
    return !tt_str_eq_c(tt_json_get_str(pool, "spec.volumeRetentionPolicy"), "Delete");
}

int64_t tt_pool_size(yyjson_val *pool)
{
    int64_t least = tt_json_get_i64(pool, "spec.replicas", 0);
    int64_t most = tt_json_get_i64(pool, "spec.nodeAutoscaling.maxReplicas", 0);
    int64_t size = tt_json_get_i64(pool, "status.nodeAutoscaling.replicas",
                                   tt_json_get_i64(pool, "status.replicas", 0));
    size = size < most ? size : most;
    return size > least ? size : least;
}

yyjson_val *tt_pool_location(yyjson_val *pool, size_t index)
{
    if (index >= TT_POOL_LOCATIONS_MAX) {
        return NULL;
    }
    return index == 0 ? tt_json_get(pool, "spec.server")
                      : yyjson_arr_get(tt_json_get(pool, "spec.additionalLocations"), index - 1);
}

bool tt_server_is_spot(yyjson_val *spec)
{
    return yyjson_equals_str(yyjson_obj_get(spec, "purchaseOption"), "Spot");
}
