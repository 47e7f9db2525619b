/* Keeps each member's Node in the state that the pool's status requires:
 *
 *   joined → labelled → cordoned → evicted → Drained → Server deleted or retained → Node deleted
 *
 * A member is drained when it is Leaving, is chosen for consolidation, or stops while others run.
 * An interrupted member is only cordoned until it is Leaving or the interruption is imminent.
 * Evictions that a PodDisruptionBudget forbids are retried; the pool controller bounds the wait. */
#include "base/siphash.h"
#include "model/kinds/core/dedicated_node.h"
#include "model/kinds/infra/power.h"
#include "reconciler/containers/autoscaler/node_pool.h"
#include "reconciler/engine/condition.h"
#include "reconciler/engine/cost/machine.h"
#include "reconciler/engine/eviction/pass_evict.h"

enum { EVICTIONS_MAX = 32, IMMINENT_MS = 45000, DRAIN_PERIOD_MS = 1000, CONTINUE_MS = 1 };

enum drain_goal { GOAL_SCHEDULABLE, GOAL_CORDONED, GOAL_DRAINED };

size_t drain_count(const struct node_info *node)
{
    size_t count = 0;
    for (const struct tt_list *at = node != NULL ? node->pods.next : NULL;
         at != NULL && at != &node->pods; at = at->next) {
        count += !TT_CONTAINER_OF(at, struct pod_info, on_node)->is_daemon;
    }
    return count;
}

/* Reads the next status, so that a drain ends in the pass that cancels it. */
static enum drain_goal goal_of(const struct node_pool *pool, const struct pool_node *member)
{
    uint64_t interruption_ms;
    bool is_drained = member->node != NULL &&
                      tt_node_annotation(member->node->view.root, TT_NODE_DRAIN_ANNOTATION).len > 0;
    if (yyjson_is_true(yyjson_obj_get(member->member, "retained"))) {
        return yyjson_is_true(yyjson_obj_get(member->member, "started")) ? GOAL_SCHEDULABLE
                                                                         : GOAL_DRAINED;
    }
    if (pool_node_is(member, "Leaving") || (pool_node_is(member, "Stopping") && pool->size > 0) ||
        (pool_node_is(member, "Stopped") && is_drained) ||
        tt_str_eq(tt_json_mut_get_str(pool->next, "draining.name"), member->name) ||
        tt_str_eq(tt_json_mut_get_str(pool->next, "drainingEmpty.name"), member->name) ||
        tt_str_eq(tt_json_mut_get_str(pool->next, "removing"), member->name)) {
        return GOAL_DRAINED;
    }
    if (!tt_time_parse(tt_json_get_str(member->member, "interruptionTime"), &interruption_ms)) {
        return GOAL_SCHEDULABLE;
    }
    return pool->scaler->pass->now_ms + IMMINENT_MS >= interruption_ms ? GOAL_DRAINED
                                                                       : GOAL_CORDONED;
}

static int evict_pods(struct tt_pass *pass, const struct node_info *node, struct tt_str ns,
                      struct tt_err *err)
{
    for (struct tt_list *at = node->pods.next;
         at != &node->pods && pass->write_count < EVICTIONS_MAX && !tt_pass_is_full(pass) &&
         !movable_lacks_memory(pass);
         at = at->next) {
        struct pod_info *info = TT_CONTAINER_OF(at, struct pod_info, on_node);
        struct movable pod;
        bool is_evicted = false;
        if (!tt_str_eq(info->ns, ns) || info->is_daemon || info->is_deleting ||
            !tt_list_empty(&info->link)) {
            continue; /* a linked pod's binding is not committed yet */
        }
        int r = movable_load(pass, info, &pod, err);
        if (r == TT_OK) {
            r = tt_pass_evict(pass, &pod.view, &is_evicted, err);
        }
        if (r != TT_OK) {
            return r;
        }
        if (is_evicted) {
            tt_pass_event(pass, &pod.view, TT_EVENT_NORMAL, "Evicted",
                          "Evicted because the node %s is being removed from its pool", node->name);
        }
    }
    return TT_OK;
}

/* Visits the node's namespaces in random order, until one has pods that can be evicted. Skips
 * throttled namespaces. */
static int evict_namespace(const struct autoscaler *scaler, const struct node_info *node,
                           struct tt_err *err)
{
    struct tt_pass *pass = scaler->pass;
    struct tt_map *buckets = scaler->cache->eviction_buckets;
    uint64_t seed = tt_rng_below(&pass->rng, UINT64_MAX) | 1, done = 0;
    int r = TT_OK;
    while (r == TT_OK && pass->write_count == 0 && !movable_lacks_memory(pass)) {
        const struct pod_info *next = NULL;
        uint64_t next_rank = UINT64_MAX;
        for (const struct tt_list *at = node->pods.next; at != &node->pods; at = at->next) {
            const struct pod_info *info = TT_CONTAINER_OF(at, struct pod_info, on_node);
            uint64_t rank = (tt_keyed_hash(info->ns) | 1) * seed; /* odd, so never 0 */
            if (rank > done && rank <= next_rank) {
                next = info;
                next_rank = rank;
            }
        }
        if (next == NULL) {
            break;
        }
        done = next_rank;
        if (movable_is_throttled(pass, buckets, next->ns)) {
            continue;
        }
        size_t used = movable_memory_used(pass);
        r = evict_pods(pass, node, next->ns, err);
        movable_charge(pass, buckets, next->ns, used);
        if (movable_lacks_memory(pass) && movable_is_throttled(pass, buckets, next->ns)) {
            tt_pass_requeue_after(pass, CONTINUE_MS); /* for the other namespaces */
        }
    }
    return r;
}

static yyjson_mut_val *metadata_map(struct tt_object *object, const char *path)
{
    if (!yyjson_mut_is_obj(tt_json_mut_get(object->root, path)) &&
        !tt_json_set(object->doc, object->root, path, yyjson_mut_obj(object->doc))) {
        return NULL;
    }
    return tt_json_mut_get(object->root, path);
}

/* Sets the drain annotation and cordons the Node, or reverts both if `state` is "". */
static bool set_state(struct tt_object *node, yyjson_mut_val *annotations, const char *state)
{
    const struct tt_str name = TT_STR(TT_NODE_DRAIN_ANNOTATION);
    if (state[0] != '\0') {
        return tt_json_put_str(node->doc, annotations, name, tt_str_c(state)) &&
               tt_json_set(node->doc, node->root, "spec.unschedulable", yyjson_mut_true(node->doc));
    }
    if (tt_json_member(annotations, name) != NULL) {
        (void)tt_json_remove(annotations, name);                     /* present */
        (void)tt_json_remove_path(node->root, "spec.unschedulable"); /* may be absent */
    }
    return true;
}

/* Returns the spec that determines the labels of the member's Node, or NULL. An outdated member has
 * no template, but its Node can register again. */
static yyjson_val *server_spec_of(const struct node_pool *pool, const struct pool_node *member)
{
    if (member->location >= 0) {
        return tt_pool_location(pool->view.root, (size_t)member->location);
    }
    const struct tt_object_ref ref = {TT_STR(NODE_POOL_GROUP), TT_STR("servers"), pool->view.ref.ns,
                                      member->name};
    struct tt_view server;
    return !pool_node_is_adopted(member) &&
                   tt_pass_get(pool->scaler->pass, &ref, &server, NULL) == TT_OK
               ? yyjson_obj_get(server.root, "spec")
               : NULL;
}

static int update_node(const struct node_pool *pool, const struct pool_node *member,
                       const char *state, struct tt_err *err)
{
    struct tt_pass *pass = pool->scaler->pass;
    const struct tt_object_ref ref = {.resource = TT_STR("nodes"), .name = member->name};
    struct tt_view view;
    struct tt_object node;
    int r = tt_pass_get(pass, &ref, &view, err);
    if (r != TT_OK || view.item == NULL || tt_pass_has_written(pass, view.item->key)) {
        return r;
    }
    r = tt_pass_edit(pass, &view, &node, err);
    if (r != TT_OK) {
        return r;
    }
    yyjson_mut_val *annotations = metadata_map(&node, "metadata.annotations");
    const char *server = tt_arena_printf(pass->arena, "%.*s/%.*s", TT_STR_ARG(pool->view.ref.ns),
                                         TT_STR_ARG(member->name));
    bool ok = annotations != NULL && server != NULL && set_state(&node, annotations, state) &&
              tt_json_put_str(node.doc, annotations, TT_STR(TT_NODE_SERVER_ANNOTATION),
                              tt_str_c(server)) &&
              template_add_labels(pool, server_spec_of(pool, member), node.doc,
                                  metadata_map(&node, "metadata.labels"));
    return ok ? tt_pass_update(pass, &view, &node, TT_PART_MAIN, err)
              : TT_TOO_LARGE(err, "the Node");
}

static bool is_stopped_and_retained(yyjson_val *member)
{
    return yyjson_is_true(yyjson_obj_get(member, "retained")) &&
           tt_str_eq_c(tt_json_get_str(member, "step"), "Stopped");
}

/* Deletes the Node of a retained member that no longer runs pods. Those would otherwise never
 * terminate, and block their StatefulSets and DaemonSets. A running agent registers again, so a
 * newer Node is deleted only after its lease has expired. */
static int collect_retained(struct tt_pass *pass, const struct tt_view *pool, yyjson_val *member,
                            struct tt_err *err)
{
    struct tt_str name = tt_json_get_str(member, "name");
    const struct tt_object_ref node_ref = {.resource = TT_STR("nodes"), .name = name};
    const struct tt_object_ref server_ref = {TT_STR(NODE_POOL_GROUP), TT_STR("servers"),
                                             pool->ref.ns, name};
    struct tt_view node, server;
    int r = tt_pass_get(pass, &node_ref, &node, err);
    if (r != TT_OK || node.item == NULL || tt_pass_has_written(pass, node.item->key)) {
        return r;
    }
    r = tt_pass_get(pass, &server_ref, &server, err);
    if (r != TT_OK || server.item == NULL || !tt_server_is_off(server.root)) {
        return r;
    }
    struct tt_str ready = tt_json_get_str(tt_view_condition(&node, "Ready"), "status");
    bool is_down = tt_server_is_stopped(server.root) || !tt_str_eq_c(ready, "True");
    bool is_older = autoscaler_age_ms(pass, tt_view_str(&node, "metadata.creationTimestamp")) >
                    autoscaler_age_ms(pass, tt_json_get_str(member, "since"));
    return (is_down && is_older) || tt_str_eq_c(ready, "Unknown")
               ? tt_pass_delete(pass, &node, -1, err)
               : TT_OK;
}

/* Calls collect_retained if the Server is a stopped, retained member of a pool. */
static int collect_if_retained(struct tt_pass *pass, const struct tt_view *server,
                               struct tt_err *err)
{
    struct tt_object_ref ref = {TT_STR(NODE_POOL_GROUP), TT_STR("serverpools"), server->ref.ns,
                                TT_STR("")};
    struct tt_view pool = {.root = NULL};
    struct tt_str uid;
    if (!tt_server_is_off(server->root) || !tt_server_claimed_pool(server->root, &ref.name, &uid) ||
        !tt_object_name_is_possible(ref.name)) {
        return TT_OK;
    }
    int r = tt_pass_get(pass, &ref, &pool, err);
    yyjson_arr_iter members = yyjson_arr_iter_with(tt_json_get(pool.root, "status.members"));
    for (yyjson_val *member; r == TT_OK && (member = yyjson_arr_iter_next(&members)) != NULL;) {
        if (tt_str_eq(tt_json_get_str(member, "name"), server->ref.name) &&
            is_stopped_and_retained(member)) {
            return collect_retained(pass, &pool, member, err);
        }
    }
    return r;
}

/* Polls for the Node of a retained member that a user has started. The member has no health check,
 * so its registration does not change the pool. */
static void await_node(const struct node_pool *pool, const struct pool_node *member)
{
    if (yyjson_is_true(yyjson_obj_get(member->member, "started"))) {
        tt_pass_requeue_after(pool->scaler->pass, NODE_POOL_PERIOD_MS);
    }
}

int drain_reconcile(const struct node_pool *pool, const struct pool_node *member,
                    struct tt_err *err)
{
    const struct node_info *node = member->node;
    enum drain_goal goal = goal_of(pool, member);
    if (node == NULL) {
        await_node(pool, member);
        return TT_OK;
    }
    bool is_empty = goal == GOAL_DRAINED && node->is_cordoned && drain_count(node) == 0;
    const char *state = is_empty                   ? TT_NODE_DRAINED
                        : goal != GOAL_SCHEDULABLE ? TT_NODE_DRAINING
                                                   : "";
    bool is_current =
        pool_node_is_adopted(member) && (goal == GOAL_SCHEDULABLE || node->is_cordoned) &&
        tt_str_eq_c(tt_node_annotation(node->view.root, TT_NODE_DRAIN_ANNOTATION), state);
    if (!is_current || (goal != GOAL_SCHEDULABLE && !is_empty)) {
        tt_pass_requeue_after(pool->scaler->pass, DRAIN_PERIOD_MS);
    }
    if (is_current && is_stopped_and_retained(member->member)) {
        return collect_retained(pool->scaler->pass, &pool->view, member->member, err);
    }
    return is_current ? TT_OK : update_node(pool, member, state, err);
}

int drain_evict(const struct node_pool *pool, struct tt_err *err)
{
    struct tt_pass *pass = pool->scaler->pass;
    pass->admission_scanned_size = 0; /* the examination of other nodes may have spent the budget */
    size_t first = pool->count > 0 ? tt_rng_below(&pass->rng, pool->count) : 0;
    for (size_t i = 0; i < pool->count; i++) {
        const struct pool_node *member = &pool->nodes[(first + i) % pool->count];
        if (member->node == NULL || !member->node->is_cordoned || member == pool->paused ||
            goal_of(pool, member) != GOAL_DRAINED) {
            continue;
        }
        int r = evict_namespace(pool->scaler, member->node, err);
        if (r != TT_OK) {
            return r;
        }
        if (pass->write_count > 0) {
            return TT_FAIL(err, TT_EBUSY, "more pods will be evicted in the next pass");
        }
    }
    return TT_OK;
}

int drain_collect(const struct autoscaler *scaler, struct tt_str name, struct tt_err *err)
{
    struct tt_pass *pass = scaler->pass;
    const struct tt_object_ref ref = {.resource = TT_STR("nodes"), .name = name};
    struct tt_object_ref server_ref = {.group = TT_STR(NODE_POOL_GROUP),
                                       .resource = TT_STR("servers")};
    struct tt_view node, server;
    int r = tt_pass_get(pass, &ref, &node, err);
    if (r != TT_OK || node.item == NULL ||
        !tt_object_key_split(tt_node_annotation(node.root, TT_NODE_SERVER_ANNOTATION),
                             &server_ref.ns, &server_ref.name) ||
        !tt_str_eq(server_ref.name, name)) {
        return r;
    }
    /* A working node stays even if its Server is missing, for example after a restore. */
    bool is_in_use = tt_view_condition_true(&node, "Ready", NULL) &&
                     tt_node_annotation(node.root, TT_NODE_DRAIN_ANNOTATION).len == 0;
    if (!node_is_owned_by(pass, name, server_ref.ns)) {
        /* If the namespace was deleted, a Server in its successor is not this node's. */
        struct tt_str deleted = tt_deleted_owner(tt_node_owner(pass, name));
        return deleted.len > 0 && tt_str_eq(deleted, server_ref.ns) && !is_in_use
                   ? tt_pass_delete(pass, &node, -1, err)
                   : TT_OK;
    }
    r = tt_pass_get(pass, &server_ref, &server, err);
    if (r == TT_OK && server.item != NULL) {
        return collect_if_retained(pass, &server, err);
    }
    return r != TT_OK || is_in_use ? r : tt_pass_delete(pass, &node, -1, err);
}
