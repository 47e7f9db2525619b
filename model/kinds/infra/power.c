/* Reads the desired and the actual power state from a stored Server. */
#include "model/kinds/infra/power.h"

#include <stdio.h>

#include "model/cost/scaling.h"

bool tt_server_claimed_pool(yyjson_val *root, struct tt_str *ret_name, struct tt_str *ret_uid)
{
    yyjson_val *owner, *labels = tt_json_get(root, "metadata.labels");
    yyjson_arr_iter owners = yyjson_arr_iter_with(tt_json_get(root, "metadata.ownerReferences"));
    do {
        owner = yyjson_arr_iter_next(&owners);
    } while (owner != NULL && !yyjson_is_true(yyjson_obj_get(owner, "controller")));
    struct tt_str name = tt_json_str_of(yyjson_obj_get(labels, TT_POOL_LABEL));
    if (name.len == 0 || !tt_str_eq_c(tt_json_get_str(owner, "kind"), "ServerPool") ||
        !tt_str_eq(tt_json_get_str(owner, "name"), name)) {
        return false;
    }
    *ret_name = name;
    *ret_uid = tt_json_get_str(owner, "uid");
    return true;
}

bool tt_server_is_member(yyjson_val *root, yyjson_val *pool)
{
    struct tt_str name, uid;
    return tt_server_claimed_pool(root, &name, &uid) &&
           tt_str_eq(name, tt_json_get_str(pool, "metadata.name")) &&
           tt_str_eq(uid, tt_json_get_str(pool, "metadata.uid"));
}

bool tt_server_is_off(yyjson_val *root)
{
    return tt_str_eq_c(tt_json_get_str(root, "spec.powerState"), "Stopped");
}

/* A pool drains a member and then sets its spec.powerState. A Safety bound bypasses the pool,
 * because the pool's owner controls how long a drain takes. */
static bool should_stop(yyjson_val *root, bool is_member)
{
    return is_member ? tt_server_is_off(root) || tt_scaling_is_safety_stop(root)
                     : tt_scaling_decide(root, tt_server_is_off(root) ? 0 : 1).count == 0;
}

bool tt_server_should_stop(yyjson_val *root, yyjson_val *pool)
{
    bool is_member = tt_server_is_member(root, pool);
    return should_stop(root, is_member) || (is_member && tt_scaling_is_safety_stop(pool));
}

bool tt_server_is_stopped_on_request(yyjson_val *root)
{
    struct tt_str name, uid;
    return tt_server_is_stopped(root) &&
           should_stop(root, tt_server_claimed_pool(root, &name, &uid));
}

bool tt_server_is_stopped(yyjson_val *root)
{
    return tt_str_eq_c(tt_json_get_str(root, "status.powerState"), "Stopped");
}

bool infra_server_is_ready(yyjson_val *root, char missing[TT_MISSING_SIZE])
{
    return tt_server_is_stopped_on_request(root) ? ready_is_observed(root, missing)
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
