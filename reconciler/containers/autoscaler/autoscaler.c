/* Dispatches the node autoscaler's keys:
 *
 *   "*grow/all"       adds nodes for unschedulable pods, across all pools
 *   "NAMESPACE/NAME"  labels, drains and consolidates the nodes of one pool
 *   "node:NAME"       deletes the Node of a deleted or retained member */
#include "reconciler/containers/autoscaler/autoscaler.h"

#include "reconciler/containers/autoscaler/node_pool.h"
#include "store/pause.h"

/* The prefix, which is no valid namespace, gives the pass a CPU account. */
#define GROW_KEY    "*grow/all"
#define NODE_PREFIX "node:"
enum { GROW_DELAY_MS = 1000 }; /* gathers the pods of one burst */

static void enqueue_node(struct tt_observer *observer, struct tt_str name)
{
    char key[TT_OBJECT_KEY_SIZE_MAX];
    (void)snprintf(key, sizeof key, NODE_PREFIX "%.*s", TT_STR_ARG(name)); /* a name fits */
    tt_observe_add(observer, tt_str_c(key), 0);
}

void autoscaler_observe(bool *has_pools, const struct tt_change *change,
                        const struct tt_object_ref *ref, struct tt_observer *observer)
{
    bool is_infra = ref->group.len > 0 && tt_str_eq(ref->group, TT_STR(NODE_POOL_GROUP));
    bool is_pool = is_infra && tt_str_eq_c(ref->resource, "serverpools");
    bool is_node = ref->group.len == 0 && tt_str_eq(ref->resource, TT_STR("nodes"));
    if (is_pool && tt_observe_contains(observer, change->item, "\"agent\":true")) {
        *has_pools |= tt_observe_contains(observer, change->item, "\"nodeAutoscaling\"");
        tt_observe_object(observer, ref->ns, ref->name);
    } else if (is_node
                   ? tt_observe_contains(observer, change->item, TT_NODE_SERVER_ANNOTATION)
                   : is_infra && change->item == NULL && tt_str_eq_c(ref->resource, "servers")) {
        enqueue_node(observer, ref->name);
    }
    if (*has_pools && (is_pool || is_node || tt_str_eq(ref->resource, TT_STR("pods")))) {
        tt_observe_add(observer, TT_STR(GROW_KEY), GROW_DELAY_MS);
    }
}

/* Writes status.nodeAutoscaling, or removes it from a pool that is no longer autoscaled. */
static int update_status(struct node_pool *pool, struct tt_err *err)
{
    int r = node_pool_edit(pool, err);
    if (r != TT_OK) {
        return r;
    }
    if (pool->settings == NULL || tt_view_is_deleting(&pool->view)) {
        (void)tt_json_remove_path(pool->object.root, "status.nodeAutoscaling"); /* present */
        pool->next = NULL;
    } else {
        r = template_learn(pool) ? consolidate_reconcile(pool, err)
                                 : TT_TOO_LARGE(err, "the pool status");
    }
    return r != TT_OK ? r
                      : tt_pass_update_status(pool->scaler->pass, &pool->view, &pool->object, err);
}

static int reconcile_pool(const struct autoscaler *scaler, const struct tt_object_ref *ref,
                          struct tt_err *err)
{
    struct tt_view view;
    struct node_pool pool;
    int r = tt_pass_get(scaler->pass, ref, &view, err);
    if (r != TT_OK || view.item == NULL) {
        return r;
    }
    r = node_pool_load(scaler, &view, &pool, err);
    if (r == TT_OK && (pool.settings != NULL || pool.state != NULL)) {
        r = update_status(&pool, err);
    }
    for (size_t i = 0; r == TT_OK && i < pool.count; i++) {
        r = drain_reconcile(&pool, &pool.nodes[i], err);
    }
    return r == TT_OK && scaler->pass->write_count == 0 ? drain_evict(&pool, err) : r;
}

int autoscaler_reconcile(const struct autoscaler *scaler, struct tt_str key, struct tt_err *err)
{
    struct tt_object_ref ref = {.group = TT_STR(NODE_POOL_GROUP),
                                .resource = TT_STR("serverpools")};
    /* A restored cluster lacks the newer pods, so their nodes appear unused. The scheduler shares
     * this controller, which therefore cannot set is_pausable. */
    if (tt_version_is_paused(scaler->pass->version)) {
        return TT_OK;
    }
    scaler->pass->component = "node-autoscaler";
    if (tt_str_starts(key, TT_STR(NODE_PREFIX))) {
        return drain_collect(scaler, tt_str_skip(key, sizeof NODE_PREFIX - 1), err);
    }
    if (!tt_str_eq_c(key, GROW_KEY) && tt_object_key_split(key, &ref.ns, &ref.name)) {
        return reconcile_pool(scaler, &ref, err);
    }
    scaler->pass->ns = TT_STR(""); /* the pass serves all namespaces */
    return grow_reconcile(scaler, err);
}
