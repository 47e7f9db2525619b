/* Reads the desired and the actual power state from a stored Server. */
#include "model/kinds/infra/power.h"

#include <stdio.h>

#include "model/cost/scaling.h"

bool tt_server_should_stop(yyjson_val *root)
{
    bool is_off = tt_str_eq_c(tt_json_get_str(root, "spec.powerState"), "Stopped");
    yyjson_val *owner = yyjson_arr_get_first(tt_json_get(root, "metadata.ownerReferences"));
    /* A pool has to drain a member before it stops, so only the pool's bounds count. */
    return tt_str_eq_c(tt_json_get_str(owner, "kind"), "ServerPool")
               ? is_off
               : tt_scaling_decide(root, is_off ? 0 : 1).count == 0;
}

bool tt_server_is_stopped(yyjson_val *root)
{
    return tt_str_eq_c(tt_json_get_str(root, "status.powerState"), "Stopped");
}

bool infra_server_is_ready(yyjson_val *root, char missing[TT_MISSING_SIZE])
{
    return tt_server_should_stop(root) && tt_server_is_stopped(root)
               ? ready_is_observed(root, missing)
               : ready_by_condition(true, root, missing);
}

bool infra_pool_is_ready(yyjson_val *root, char missing[TT_MISSING_SIZE])
{
    int64_t serving = tt_json_get_i64(root, "status.serving", 0);
    int64_t replicas = tt_scaling_replicas(root);
    if (ready_by_condition(true, root, missing) && tt_json_get(root, "status.scaling") != NULL &&
        serving < replicas) {
        (void)snprintf(missing, TT_MISSING_SIZE, "%lld of %lld serving", /* cannot truncate */
                       (long long)serving, (long long)replicas);
    }
    return missing[0] == '\0';
}
