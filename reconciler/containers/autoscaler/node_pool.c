/* A tenant can give a pool a member of any name, so a Node of that name belongs to the member only
 * if the pool's namespace owns it (ADR 0344). */
#include "reconciler/containers/autoscaler/node_pool.h"

#include "model/cost/scaling.h"
#include "model/kinds/core/system_namespace.h"
#include "reconciler/engine/cost/machine.h"
#include "reconciler/engine/time/downtime.h"
#include "reconciler/engine/time/member_time.h"

bool node_is_owned_by(struct tt_pass *pass, struct tt_str name, struct tt_str ns)
{
    return tt_namespace_is_system(ns) || (ns.len > 0 && tt_str_eq(tt_node_owner(pass, name), ns));
}

bool pool_node_is(const struct pool_node *member, const char *step)
{
    return tt_str_eq_c(tt_json_get_str(member->member, "step"), step);
}

bool pool_node_has_served(const struct pool_node *member)
{
    return yyjson_is_true(yyjson_obj_get(member->member, "served"));
}

bool pool_node_is_retired(const struct pool_node *member)
{
    return pool_node_is(member, "Leaving") || pool_node_is(member, "Stopping") ||
           pool_node_is(member, "Stopped");
}

bool pool_node_is_overdue(const struct node_pool *pool, const struct pool_node *member)
{
    struct tt_str since = tt_json_get_str(member->member, "since");
    return !pool_node_is_retired(member) && !pool_node_has_served(member) &&
           (yyjson_is_true(yyjson_obj_get(member->member, "stuck")) ||
            autoscaler_age_ms(pool->scaler->pass, since) > TT_MEMBER_JOIN_TIMEOUT_MS);
}

bool pool_node_has_failed_to_join(const struct node_pool *pool, const struct pool_node *member)
{
    struct tt_pass *pass = pool->scaler->pass;
    /* The machine may have joined during downtime, without a server having recorded it. */
    uint64_t active_ms = tt_u64_max(tt_member_active_ms(pass, member->member),
                                    pass->now_ms - tt_pass_deadline_start(pass, 0));
    return active_ms > TT_MEMBER_JOIN_TIMEOUT_MS && pool_node_is_overdue(pool, member);
}

bool pool_node_is_adopted(const struct pool_node *member)
{
    return member->node != NULL &&
           tt_node_annotation(member->node->view.root, TT_NODE_SERVER_ANNOTATION).len > 0;
}

uint64_t autoscaler_age_ms(const struct tt_pass *pass, struct tt_str text)
{
    uint64_t at_ms;
    return tt_time_parse(text, &at_ms) && at_ms < pass->now_ms ? pass->now_ms - at_ms : 0;
}

struct tt_str autoscaler_now(const struct tt_pass *pass)
{
    char text[TT_TIME_TEXT_SIZE];
    size_t size = tt_time_format(pass->now_ms, text);
    const char *copy = tt_arena_strndup(pass->arena, text, size);
    return copy != NULL ? tt_str(copy, size) : TT_STR("");
}

int node_pool_load(const struct autoscaler *scaler, const struct tt_view *view,
                   struct node_pool *ret_pool, struct tt_err *err)
{
    yyjson_val *members = tt_json_get(view->root, "status.members"), *entry;
    size_t i, count = yyjson_arr_size(members);
    struct node_pool pool = {
        .scaler = scaler,
        .view = *view,
        .settings = tt_json_get(view->root, "spec.nodeAutoscaling"),
        .state = tt_json_get(view->root, "status.nodeAutoscaling"),
        .nodes = tt_arena_alloc(scaler->pass->arena, (count + 1) * sizeof *pool.nodes),
        .size = tt_scaling_decide(view->root, tt_pool_size(view->root)).count};
    if (pool.nodes == NULL || count > NODE_POOL_SIZE_MAX) {
        return TT_TOO_LARGE(err, "the member list");
    }
    yyjson_arr_foreach(members, i, count, entry)
    {
        struct pool_node *member = &pool.nodes[pool.count++];
        *member = (struct pool_node){.member = entry,
                                     .name = tt_json_get_str(entry, "name"),
                                     .location = tt_json_get_i64(entry, "location", 0)};
        struct node_info *node =
            member->name.len > 0 ? tt_map_get(scaler->cache->nodes_by_name, member->name) : NULL;
        if (node != NULL && node->arena != NULL &&
            node_is_owned_by(scaler->pass, member->name, view->ref.ns)) {
            member->node = node;
        }
        pool.active += !pool_node_is_retired(member);
    }
    *ret_pool = pool;
    return TT_OK;
}

/* Returns the desired size including the members that a ScalingBound's minimum has added, so that
 * only a consolidation removes them when the bound ends. Omits those that have not served. */
static int64_t size_to_record(const struct node_pool *pool)
{
    int64_t desired = tt_pool_size(pool->view.root);
    int64_t most = tt_json_get_i64(pool->settings, "maxReplicas", 0);
    int64_t size = 0;
    for (size_t i = 0; i < pool->count && size < pool->size; i++) {
        size += pool_node_has_served(&pool->nodes[i]) && !pool_node_is_retired(&pool->nodes[i]);
    }
    size = size < most ? size : most;
    return size > desired ? size : desired;
}

int node_pool_edit(struct node_pool *pool, struct tt_err *err)
{
    struct tt_object *object = &pool->object;
    int r = tt_pass_edit(pool->scaler->pass, &pool->view, object, err);
    if (r != TT_OK) {
        return r;
    }
    bool ok = tt_json_set(object->doc, object->root, "status.nodeAutoscaling.replicas",
                          yyjson_mut_sint(object->doc, size_to_record(pool)));
    pool->next = tt_json_mut_get(object->root, "status.nodeAutoscaling");
    return ok ? TT_OK : TT_TOO_LARGE(err, "the pool status");
}

void node_pool_unset(struct node_pool *pool, const char *name)
{
    (void)tt_json_remove(pool->next, tt_str_c(name)); /* may be absent */
}

bool node_pool_set(struct node_pool *pool, const char *name, yyjson_mut_val *value)
{
    if (yyjson_mut_is_arr(value) && yyjson_mut_arr_size(value) == 0) {
        node_pool_unset(pool, name);
        return true;
    }
    return value != NULL && tt_json_put(pool->object.doc, pool->next, tt_str_c(name), value);
}

int64_t node_pool_rate(const struct node_pool *pool, int64_t location)
{
    yyjson_val *spec = location >= 0 ? tt_pool_location(pool->view.root, (size_t)location) : NULL;
    const struct tt_price_query query = tt_price_query_of_server(spec);
    int64_t rate;
    return spec != NULL && tt_price(pool->scaler->prices, &query, pool->scaler->pass->now_ms, &rate)
               ? rate
               : AUTOSCALER_UNPRICED;
}
