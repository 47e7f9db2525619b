/* Grows the pools for the unschedulable pods:
 *
 *   unschedulable pods → place them on the nodes that are already being created
 *   → pack the rest onto new nodes of each location → choose the cheapest per pod
 *
 * If no known location fits, a location without a template gets one member, from which its template
 * is learned. Pods beyond the limits of a pass are considered once the earlier ones are bound.
 * A pass that grows no pool tells each pod in an Event whether a node is coming, or why not.
 *
 * All namespaces share a pass, so each has a budget for it. The pods, pools and DaemonSets of a
 * namespace that has spent its budget are left out, and the pass continues with the others. */
#include "base/hash.h"
#include "model/cost/scaling.h"
#include "model/kinds/core/normalize.h"
#include "model/kinds/core/quota_usage.h"
#include "reconciler/containers/autoscaler/growth.h"
#include "reconciler/containers/scheduler/claims.h"
#include "reconciler/containers/scheduler/headroom.h"
#include "reconciler/containers/scheduler/node_usage.h"
#include "reconciler/containers/scheduler/nominations.h"
#include "reconciler/containers/scheduler/ranking.h"
#include "reconciler/engine/attempt/attempt.h"
#include "reconciler/engine/pass_capacity.h"

/* Records an Event about a pod, unless it repeats the last one. The reasons are those of
 * Kubernetes' cluster autoscaler. */
static void notify(struct growth *growth, const struct movable *pod, bool is_triggered,
                   const char *message)
{
    struct tt_pass *pass = growth->scaler->pass;
    if (message == NULL || pass->event_count + 1 >= TT_PASS_EVENTS_MAX) {
        return; /* a later pass records it */
    }
    uint64_t note =
        tt_fnv1a_str(TT_FNV_OFFSET_BASIS, tt_str_c(message)) + pass->now_ms / NOTE_PERIOD_MS;
    if (note != pod->info->growth_note) {
        pod->info->growth_note = note;
        tt_pass_event(pass, &pod->view, TT_EVENT_NORMAL,
                      is_triggered ? "TriggeredScaleUp" : "NotTriggerScaleUp", "%s%s",
                      is_triggered ? "" : "no node is added: ", message);
    }
}

/* Adds the item's size to *used, one of the tenant's sums, unless that would exceed `most`. */
static bool afford(const struct tenant *tenant, size_t *used, const struct tt_item *item,
                   size_t most)
{
    if (item == NULL || tenant_is_spent(tenant) ||
        (!tenant->is_trusted && *used + item->value.bytes.len > most)) {
        return false;
    }
    *used += item->value.bytes.len;
    return true;
}

/* ---- loading ---- */

/* Reports whether the pass has used half of its arena, so that it should read no more objects. */
static bool is_crowded(const struct growth *growth)
{
    return tt_arena_used(growth->scaler->pass->arena) > TT_PASS_ARENA_MAX / 2;
}

static int add_pool(void *ctx, const struct tt_view *peeked, struct tt_err *err)
{
    struct growth *growth = ctx;
    size_t count = growth->pool_count;
    struct tt_view view;
    if (count == POOLS_MAX || is_crowded(growth) || tt_view_is_deleting(peeked) ||
        tt_json_get(peeked->root, "spec.nodeAutoscaling") == NULL ||
        (count >= POOLS_PER_NAMESPACE_MAX &&
         tt_str_eq(growth->pools[count - POOLS_PER_NAMESPACE_MAX].view.ref.ns, peeked->ref.ns))) {
        return TT_OK;
    }
    struct tenant *tenant = tenant_of(growth, peeked->ref.ns);
    if (!afford(tenant, &tenant->pool_size, peeked->item, TENANT_SIZE_MAX / 4)) {
        return TT_OK;
    }
    tenant_charge(growth, NULL);
    int r = tt_pass_view(growth->scaler->pass, peeked->item, &view, err);
    if (r == TT_OK && node_pool_load(growth->scaler, &view, &growth->pools[count], NULL) == TT_OK) {
        growth->pool_count++;
    }
    tenant_charge(growth, tenant);
    return r;
}

/* Replaces the root of a DaemonSet's view with its template, with the requests of its pods. */
static int use_template(struct tt_pass *pass, struct tt_view *view, struct tt_err *err)
{
    yyjson_mut_doc *doc = NULL;
    yyjson_alc alc;
    tt_json_alc(pass->arena, &alc);
    int r = tt_json_mutable(pass->arena, tt_json_get(view->root, "spec.template"), &doc, err);
    bool ok =
        r == TT_OK && tt_pod_template_complete(pass->kinds, doc, yyjson_mut_doc_get_root(doc));
    view->root = ok ? yyjson_doc_get_root(yyjson_mut_doc_imut_copy(doc, &alc)) : NULL;
    return r != TT_OK || view->root != NULL ? r : TT_TOO_LARGE(err, "the pod template");
}

static int add_daemon(void *ctx, const struct tt_view *peeked, struct tt_err *err)
{
    struct growth *growth = ctx;
    if (growth->daemon_count == DAEMONS_MAX || is_crowded(growth)) {
        return TT_OK;
    }
    struct tenant *tenant = tenant_of(growth, peeked->ref.ns);
    if ((!tenant->is_trusted && tenant->daemon_count == TENANT_DAEMONS_MAX) ||
        !afford(tenant, &tenant->daemon_size, peeked->item, TENANT_SIZE_MAX / 8)) {
        return TT_OK;
    }
    tenant->daemon_count++;
    struct tt_pass *pass = growth->scaler->pass;
    struct daemon *daemon = &growth->daemons[growth->daemon_count];
    if (tt_label_selector_parse(pass->arena, tt_pass_node_selector(pass, peeked->ref.ns),
                                &daemon->node_selector, NULL) != TT_OK) {
        return TT_OK; /* its controller creates no pods either */
    }
    /* A template has not passed the quota, so a tenant can request anything in it (ADR 0573). */
    daemon->is_global =
        tenant->is_trusted || (!tt_pass_has_tenants(pass, peeked->ref.ns) &&
                               tt_view_i64(peeked, "status.currentNumberScheduled", 0) > 0);
    growth->daemon_count++;
    int r = tt_pass_view(pass, peeked->item, &daemon->template, err);
    return r == TT_OK ? use_template(pass, &daemon->template, err) : r;
}

/* Checks that the pod's claims are usable, and sets *ret_is_pinned if they tie it to a node. Reads
 * them in a scratch arena, because large ones would leave no memory for other namespaces. */
static bool check_claims(struct tt_pass *pass, struct tenant *tenant, const struct tt_view *pod,
                         bool *ret_is_pinned)
{
    struct tt_arena *arena = pass->arena;
    TT_AUTO(tt_arena) scratch = tt_arena_new(SCRATCH_CHUNK, TT_PASS_ARENA_MAX);
    struct claims claims;
    pass->arena = scratch;
    int r = claims_of_pod(pass, pod, &claims, NULL);
    pass->arena = arena;
    tenant->arena_size += tt_arena_used(scratch);
    *ret_is_pinned = claims.node.len > 0;
    return r == TT_OK && claims.problem == NULL;
}

/* Adds a pod unless a new node cannot help it. As in Kubernetes' cluster autoscaler, a priority
 * below -10 marks a pod that only fills spare capacity. A pod whose terms take more than one step
 * to match waits for a later pass, so that all placements of a pass use the same counts. */
static void add_pod(struct growth *growth, struct pod_info *info)
{
    struct tt_pass *pass = growth->scaler->pass;
    struct movable *pod = &growth->pods[growth->pod_count];
    size_t budget = MATCH_STEP_BUDGET;
    bool is_pinned = false;
    struct tenant *tenant = tenant_of(growth, info->ns);
    tenant_charge(growth, NULL);
    if (info->nominee != NULL || info->is_daemon ||
        (info->priority < -10 && info->growth_note != 0) ||
        !afford(tenant, &tenant->pod_size, tt_version_get(pass->version, info->key),
                TENANT_SIZE_MAX) ||
        movable_load(pass, info, pod, NULL) != TT_OK ||
        !check_claims(pass, tenant, &pod->view, &is_pinned)) {
        tenant_charge(growth, tenant);
        return;
    }
    if (info->priority < -10) {
        notify(growth, pod, false, "the pod's priority is below -10");
    } else if (is_pinned) {
        notify(growth, pod, false, "the pod needs a volume on an existing node");
    } else if (counted_pod_match(&info->counted, &budget)) {
        growth->pod_count++;
    }
    tenant_charge(growth, tenant);
}

static void add_pods(struct growth *growth, struct tt_list *waiting, size_t most)
{
    struct tt_map *counts = tt_map_new(PODS_MAX, tt_free);
    size_t share = tt_u64_min(PODS_PER_NAMESPACE_MAX, (most + 1) / 2);
    most = growth->pod_count + most;
    for (struct tt_list *at = waiting->next;
         at != waiting && growth->pod_count < most && !is_crowded(growth); at = at->next) {
        struct pod_info *info = TT_CONTAINER_OF(at, struct pod_info, link);
        size_t *count = tt_map_get(counts, info->ns);
        if (count == NULL && tt_map_count(counts) < PODS_MAX) {
            count = TT_NEW(size_t);
            int r = tt_map_set(counts, info->ns, count, NULL);
            TT_ASSERT(r == TT_OK);
        }
        if (count != NULL && (*count)++ < share) {
            add_pod(growth, info);
        }
    }
    tt_map_free(counts);
}

/* Orders pods by decreasing size, which packs them onto the fewest nodes. */
static int compare_pods(const void *a, const void *b)
{
    const struct pod_info *x = ((const struct movable *)a)->info;
    const struct pod_info *y = ((const struct movable *)b)->info;
    if (x->requests.cpu_milli != y->requests.cpu_milli) {
        return x->requests.cpu_milli > y->requests.cpu_milli ? -1 : 1;
    }
    if (x->requests.memory != y->requests.memory) {
        return x->requests.memory > y->requests.memory ? -1 : 1;
    }
    return tt_str_cmp(x->key, y->key);
}

static int load(struct growth *growth, struct tt_err *err)
{
    const struct tt_object_ref pools = {.group = TT_STR(NODE_POOL_GROUP),
                                        .resource = TT_STR("serverpools")};
    const struct tt_object_ref daemons = {.group = TT_STR("apps"),
                                          .resource = TT_STR("daemonsets")};
    const struct tt_pass_search search = {&pools, TT_STR("\"nodeAutoscaling\""), add_pool, growth};
    struct sched_cache *cache = growth->scaler->cache;
    int r = tt_pass_search(growth->scaler->pass, &search, err);
    if (r != TT_OK || growth->pool_count == 0) {
        return r;
    }
    /* Inter-pod terms make each placement visit every node. */
    size_t affordable = WORK_MAX / (growth->pool_count * 4 * (cache->node_count + 100)) + 1;
    add_pods(growth, &cache->waiting_for_others,
             affordable < PODS_MAX / 2 ? affordable : PODS_MAX / 2);
    add_pods(growth, &cache->waiting, PODS_MAX - growth->pod_count);
    qsort(growth->pods, growth->pod_count, sizeof *growth->pods, compare_pods);
    return tt_pass_each(growth->scaler->pass, &daemons, add_daemon, growth, err);
}

/* ---- simulated nodes ---- */

static void add_daemon_pod(struct node_info *node, const struct daemon *daemon)
{
    const struct tt_view *pod = &daemon->template;
    const struct demand demand = {.pod = pod};
    struct resources requests;
    struct tt_str extra;
    if (!tt_label_selector_imatch(daemon->node_selector,
                                  tt_json_get(node->view.root, "metadata.labels")) ||
        !ranking_allows(node, &demand)) {
        return;
    }
    resources_of_pod(pod, &requests);
    if (resources_check(&node->allocatable, &node->requested, &requests, &extra) == RESOURCES_FIT) {
        resources_add(&node->requested, &requests);
        basic_amounts_add(&node->ordinary, &requests);
    }
    resources_fini(&requests);
}

/* Adds a node of the location, charged with the DaemonSet pods that it would run. */
static bool push_node(struct growth *growth, const struct node_pool *pool, int64_t location)
{
    struct tenant *owner = tenant_of(growth, pool->view.ref.ns);
    tenant_charge(growth, NULL);
    struct node_info *node = growth->node_count < NEW_NODES_MAX && !tenant_is_spent(owner)
                                 ? template_add_node(pool, location)
                                 : NULL;
    tenant_charge(growth, owner);
    if (node == NULL) {
        return false;
    }
    growth->origins[growth->node_count] = (struct origin){pool, location, TT_STR("")};
    growth->nodes[growth->node_count++] = node;
    for (size_t i = 0; i < growth->daemon_count; i++) {
        struct tenant *tenant = tenant_of(growth, growth->daemons[i].template.ref.ns);
        if ((tenant == owner || growth->daemons[i].is_global) && !tenant_is_spent(tenant)) {
            add_daemon_pod(node, &growth->daemons[i]);
            tenant_charge(growth, tenant);
        }
    }
    return true;
}

/* Places an unplaced pod on one of the `count` simulated nodes from index `first` on. */
static bool place_within(struct growth *growth, const struct movable *pod, size_t first,
                         size_t count)
{
    struct tenant *tenant = tenant_of(growth, pod->info->ns);
    if (pod->info->node != NULL || tenant->is_done || tenant_is_spent(tenant) || count == 0 ||
        (count == 1 && !tt_node_accepts(growth->nodes[first]->dedicated, pod->info->ns))) {
        return false;
    }
    tenant_charge(growth, NULL);
    bool is_placed = simulation_place(growth->scaler->cache, pod, growth->nodes + first, count);
    tenant_charge(growth, tenant);
    return is_placed;
}

static bool place(struct growth *growth, const struct movable *pod, size_t first)
{
    return place_within(growth, pod, first, growth->node_count - first);
}

static void pop_nodes(struct growth *growth, size_t count)
{
    while (growth->node_count > count) {
        sched_cache_remove_simulated(growth->scaler->cache, growth->nodes[--growth->node_count]);
    }
}

/* Adds the nodes that the pool is about to have. Returns false if some could not be added. */
static bool push_upcoming(struct growth *growth, const struct node_pool *pool)
{
    int64_t location = tt_json_get_i64(pool->state, "location", 0);
    bool ok = true;
    for (size_t i = 0; ok && i < pool->count; i++) {
        const struct pool_node *member = &pool->nodes[i];
        bool has_joined =
            pool_node_has_served(member) || (member->node != NULL && member->node->is_ready);
        bool is_unlabelled = member->node != NULL && !pool_node_is_adopted(member);
        if ((!has_joined || is_unlabelled) && member->location >= 0 &&
            !pool_node_is_retired(member) && !pool_node_is_overdue(pool, member)) {
            ok = push_node(growth, pool, member->location);
            if (ok) {
                growth->origins[growth->node_count - 1].member = member->name;
            }
        }
    }
    for (int64_t i = pool->active; ok && i < pool->size; i++) {
        ok = push_node(growth, pool, location);
    }
    return ok;
}

/* ---- options ---- */

/* Returns how many members the pool may add at the location, and stores the reason that applies if
 * that is none. A pool whose Nodes it cannot identify would never see its demand met. */
static int64_t headroom_of(const struct node_pool *pool, int64_t location, const char **ret_reason)
{
    struct tt_scaling_decision most =
        tt_scaling_decide(pool->view.root, tt_json_get_i64(pool->settings, "maxReplicas", 0));
    for (size_t i = 0; i < pool->count; i++) {
        const struct pool_node *member = &pool->nodes[i];
        bool is_avoided = pool_node_is_overdue(pool, member) ||
                          yyjson_obj_get(member->member, "interruptionTime") != NULL;
        if (member->location == location && is_avoided) {
            *ret_reason = "has a member that fails to join or is being reclaimed";
            return 0;
        }
        if (pool_node_is(member, "Serving") && member->node == NULL) {
            *ret_reason = "has a member whose Node is missing or not owned by the pool's namespace";
            return 0;
        }
    }
    *ret_reason = most.count > pool->size ? "is waiting for its new members"
                  : most.is_bounded       ? "is limited by a ScalingBound"
                                          : "has reached nodeAutoscaling.maxReplicas";
    return pool->active < pool->size ? 0 : most.count - pool->size;
}

/* Returns why the pod's namespace may not add the last simulated node, or NULL if it may. */
static const char *check_new_node(struct growth *growth, struct pod_info *pod,
                                  const struct samples *samples, int64_t added)
{
    if (!tenant_may_add_node(growth, pod, samples, added)) {
        return "the namespace has reached its share of the pool's maxReplicas; an administrator "
               "can annotate it with " TT_DEFAULT_QUOTA_ANNOTATION "=disabled";
    }
    return tenant_keeps_headroom(growth, pod, samples) ? NULL
                                                       : "a simulated node " HEADROOM_MESSAGE;
}

static struct growth_option pack(struct growth *growth, const struct node_pool *pool,
                                 int64_t location, int64_t headroom)
{
    struct growth_option option = {
        .rate = node_pool_rate(pool, location),
        .is_spot = tt_server_is_spot(tt_pool_location(pool->view.root, (size_t)location))};
    size_t first = growth->node_count;
    struct samples samples = samples_collect(growth, pool, location);
    bool has_spare = push_node(growth, pool, location); /* the last node is empty */
    option.cpu_milli = has_spare ? (int64_t)growth->nodes[first]->allocatable.cpu_milli : 0;
    for (size_t i = 0; i < growth->pod_count; i++) {
        const struct movable *pod = &growth->pods[i];
        growth->is_packed[i] = false;
        if (!place(growth, pod, first)) {
            continue;
        }
        bool is_first = has_spare && pod->info->node == growth->nodes[growth->node_count - 1];
        const char *obstacle = tenant_is_displaced(growth, pod, &samples)
                                   ? "DaemonSet pods leave no room for the pod on new nodes"
                               : is_first
                                   ? check_new_node(growth, pod->info, &samples, option.nodes)
                                   : NULL;
        if (obstacle != NULL) {
            growth->obstacles[i] = obstacle;
            sched_cache_move(growth->scaler->cache, pod->info, NULL);
            continue;
        }
        option.pods++;
        growth->is_packed[i] = true;
        if (is_first) {
            has_spare = ++option.nodes < headroom && push_node(growth, pool, location);
        }
    }
    pop_nodes(growth, first);
    samples_fini(&samples);
    return option;
}

static size_t count_members(const struct node_pool *pool, int64_t location)
{
    size_t count = 0;
    for (size_t i = 0; i < pool->count; i++) {
        count += pool->nodes[i].location == location && !pool_node_is_retired(&pool->nodes[i]);
    }
    return count;
}

/* Evaluates the locations that have a template or, with `is_probe`, those that have none. */
static void evaluate(struct growth *growth, struct node_pool *pool, bool is_probe)
{
    for (int64_t i = 0; i < TT_POOL_AUTOSCALED_LOCATIONS_MAX; i++) {
        if (tt_pool_location(pool->view.root, (size_t)i) == NULL || is_crowded(growth) ||
            tenant_is_spent(tenant_of(growth, pool->view.ref.ns))) {
            return;
        }
        const char *reason;
        int64_t headroom = headroom_of(pool, i, &reason);
        bool is_probed = is_probe && count_members(pool, i) > 0;
        if (headroom <= 0 || is_probed || is_probe != (template_of(pool, i) == NULL)) {
            continue;
        }
        struct growth_option option = pack(growth, pool, i, is_probe ? 1 : headroom);
        if (growth_is_better(&option, &growth->best)) {
            growth->best = option;
            growth->best_pool = pool;
            growth->best_location = i;
            memcpy(growth->is_in_best, growth->is_packed, sizeof growth->is_in_best);
        }
    }
}

/* ---- explanations ---- */

/* Records the obstacle for the pods that would fit at a location where the pool cannot grow. A pod
 * thus learns only the names of the pools that it may use. */
static void find_obstacle(struct growth *growth, const struct node_pool *pool, int64_t location)
{
    struct sched_cache *cache = growth->scaler->cache;
    size_t first = growth->node_count;
    const char *reason;
    if (headroom_of(pool, location, &reason) > 0 || is_crowded(growth) ||
        !push_node(growth, pool, location)) {
        return;
    }
    const char *obstacle =
        tt_arena_printf(growth->scaler->pass->arena, "ServerPool %.*s/%.*s %s",
                        TT_STR_ARG(pool->view.ref.ns), TT_STR_ARG(pool->view.ref.name), reason);
    for (size_t i = 0; i < growth->pod_count; i++) {
        const struct movable *pod = &growth->pods[i];
        if (growth->obstacles[i] == NULL && place(growth, pod, first)) {
            growth->obstacles[i] = obstacle;
            sched_cache_move(cache, pod->info, NULL);
        }
    }
    pop_nodes(growth, first);
}

static void explain_pod(struct growth *growth, size_t index)
{
    const struct movable *pod = &growth->pods[index];
    for (size_t i = 0; pod->info->node != NULL && i < growth->node_count; i++) {
        if (growth->nodes[i] == pod->info->node) {
            const struct tt_object_ref *ref = &growth->origins[i].pool->view.ref;
            notify(growth, pod, true,
                   tt_arena_printf(growth->scaler->pass->arena,
                                   "ServerPool %.*s/%.*s is adding a node for the pod",
                                   TT_STR_ARG(ref->ns), TT_STR_ARG(ref->name)));
            return;
        }
    }
    const struct tenant *tenant = tenant_of(growth, pod->info->ns);
    if (tenant->is_done || tenant_is_spent(tenant)) {
        notify(growth, pod, false, "the namespace has reached a limit of the node autoscaler");
        return;
    }
    notify(growth, pod, false,
           growth->obstacles[index] != NULL
               ? growth->obstacles[index]
               : "the pod would not fit on a new node of any pool that its namespace may use; "
                 "check its requests, node selector, affinity and tolerations");
}

/* Explains why no pool grows. The upcoming nodes must still be in the simulation. */
static void explain(struct growth *growth)
{
    for (size_t i = 0; i < growth->pool_count; i++) {
        const struct node_pool *pool = &growth->pools[i];
        for (size_t k = 0;
             k < TT_POOL_AUTOSCALED_LOCATIONS_MAX && tt_pool_location(pool->view.root, k) != NULL;
             k++) {
            find_obstacle(growth, pool, (int64_t)k);
        }
    }
    for (size_t i = 0; i < growth->pod_count && !is_crowded(growth); i++) {
        explain_pod(growth, i);
    }
}

/* ---- nominations ---- */

struct candidate {
    const struct movable *pod;
    struct nomination_state nomination;
};

static int compare_candidates(const void *left, const void *right)
{
    const struct candidate *a = left, *b = right;
    if (a->nomination.sequence != b->nomination.sequence) {
        return a->nomination.sequence < b->nomination.sequence ? -1 : 1;
    }
    return compare_pods(a->pod, b->pod);
}

/* Nominates the pod for its simulated node. Only a shared pool qualifies, because a tenant can give
 * the members of its own pool any name. */
static void nominate(struct growth *growth, const struct pod_info *pod)
{
    for (size_t i = 0; pod->node != NULL && i < growth->node_count; i++) {
        const struct origin *origin = &growth->origins[i];
        if (growth->nodes[i] == pod->node &&
            tenant_of(growth, origin->pool->view.ref.ns)->is_trusted) {
            nominations_set(growth->scaler->cache, pod, origin->member);
            return;
        }
    }
    nominations_cancel(growth->scaler->cache, pod);
}

/* Places pods on the upcoming nodes in the order of their nominations, and on their nominated nodes
 * if possible. A pod that is not placed remains for the options. */
static void place_and_nominate(struct growth *growth)
{
    TT_AUTO_FREE struct candidate *all = tt_xcalloc(growth->pod_count + 1, sizeof *all);
    for (size_t i = 0; i < growth->pod_count; i++) {
        const struct movable *pod = &growth->pods[i];
        all[i] = (struct candidate){pod, nominations_get(growth->scaler->cache, pod->info)};
    }
    qsort(all, growth->pod_count, sizeof *all, compare_candidates);
    for (const struct candidate *at = all; at < all + growth->pod_count; at++) {
        for (size_t i = 0; at->nomination.node.len > 0 && i < growth->node_count; i++) {
            if (tt_str_eq(growth->origins[i].member, at->nomination.node) &&
                place_within(growth, at->pod, i, 1)) {
                break;
            }
        }
        if (at->nomination.node.len == 0 && at->nomination.sequence != UINT64_MAX) {
            (void)place(growth, at->pod, 0); /* a pool has grown for it */
        }
    }
    for (size_t i = 0; i < growth->pod_count; i++) {
        (void)place(growth, all[i].pod, 0); /* `nominate` reads the result from the pod */
        nominate(growth, all[i].pod->info);
    }
}

/* Gives the pods of the best option precedence on the members that the pool is about to add. */
static void nominate_best(struct growth *growth)
{
    for (size_t i = 0; i < growth->pod_count; i++) {
        if (growth->is_in_best[i]) {
            nominations_set(growth->scaler->cache, growth->pods[i].info, TT_STR(""));
        }
    }
}

/* ---- the pass ---- */

/* Places pods on the nodes that are being created. Returns false if shared ones are missing, so
 * that any pod might get a second node. Missing dedicated ones concern only their namespace. */
static bool place_on_upcoming(struct growth *growth)
{
    size_t first = 0; /* the first node of the namespace; its pools are adjacent */
    for (size_t i = 0; i < growth->pool_count; i++) {
        struct tt_str ns = growth->pools[i].view.ref.ns;
        struct tenant *tenant = tenant_of(growth, ns);
        bool is_shared = tenant->is_trusted;
        if (i > 0 && !tt_str_eq(ns, growth->pools[i - 1].view.ref.ns)) {
            first = growth->node_count;
        }
        bool ok = !tenant->is_done && push_upcoming(growth, &growth->pools[i]);
        if (is_shared && !ok) {
            return false;
        }
        if (!is_shared && (!ok || growth->node_count - first > TENANT_NEW_NODES_MAX)) {
            tenant->is_done = true;
            pop_nodes(growth, first);
        }
    }
    place_and_nominate(growth);
    return true;
}

static void choose(struct growth *growth)
{
    growth->best = (struct growth_option){0};
    growth->best_pool = NULL;
    /* A random start keeps costly pools from using up every pass before the others. */
    size_t first = tt_rng_below(&growth->scaler->pass->rng, growth->pool_count);
    /* The rounds try known locations, unknown ones, and known ones with a reservation. */
    for (int round = 0; round < 2 + growth->has_displaced && growth->best_pool == NULL; round++) {
        growth->may_reserve = round == 2;
        for (size_t i = 0; i < growth->pool_count; i++) {
            evaluate(growth, &growth->pools[(first + i) % growth->pool_count], round == 1);
        }
    }
}

struct choice {
    struct node_pool *pool;
    struct growth_option option;
    int64_t location; /* negative: the pool chooses one for each member */
};

/* Adapts the choice to the Spread policy. If some location is known to fit no pod, requests one
 * member in the suitable location with the fewest. Otherwise lets the pool spread the members. */
static void spread(struct growth *growth, struct choice *choice)
{
    const struct node_pool *pool = choice->pool;
    bool has_unsuitable = false;
    for (int64_t i = 0; i < TT_POOL_AUTOSCALED_LOCATIONS_MAX &&
                        tt_pool_location(pool->view.root, (size_t)i) != NULL;
         i++) {
        const char *reason;
        if (template_of(pool, i) == NULL) {
            continue;
        }
        struct growth_option option = pack(growth, pool, i, 1);
        has_unsuitable |= option.pods == 0;
        if (option.pods > 0 && headroom_of(pool, i, &reason) > 0 &&
            count_members(pool, i) < count_members(pool, choice->location)) {
            choice->location = i;
        }
    }
    if (has_unsuitable) {
        choice->option.nodes = 1;
    } else {
        choice->location = -1;
    }
}

static int grow(void *ctx, struct tt_err *err)
{
    const struct choice *choice = ctx;
    struct node_pool *pool = choice->pool;
    int64_t size = pool->size + choice->option.nodes;
    int r = node_pool_edit(pool, err);
    if (r != TT_OK) {
        return r;
    }
    yyjson_mut_doc *doc = pool->object.doc;
    bool has_location = choice->location >= 0;
    const char *where = has_location
                            ? tt_arena_printf(pool->scaler->pass->arena, " at location %lld",
                                              (long long)choice->location)
                            : "";
    node_pool_unset(pool, "location");
    if (where == NULL || !node_pool_set(pool, "replicas", yyjson_mut_sint(doc, size)) ||
        (has_location &&
         !node_pool_set(pool, "location", yyjson_mut_sint(doc, choice->location)))) {
        return TT_TOO_LARGE(err, "the pool status");
    }
    tt_pass_event(pool->scaler->pass, &pool->view, TT_EVENT_NORMAL, "ScaledUp",
                  "growing from %lld to %lld members%s for %lld unschedulable pods",
                  (long long)pool->size, (long long)size, where, (long long)choice->option.pods);
    return tt_pass_update_status(pool->scaler->pass, &pool->view, &pool->object, err);
}

/* Chooses the best pool and, while that serves only one namespace, the best for the others. Grows
 * one of them at random, so that a pool that is always the cheapest, or that keeps changing and
 * fails the commit, does not keep the others from growing. The commit enqueues the next pass. */
static void grow_best(struct growth *growth)
{
    struct choice choices[CHOICES_MAX];
    size_t count = 0;
    while (count < CHOICES_MAX) {
        choose(growth);
        if (growth->best_pool == NULL) {
            break;
        }
        choices[count++] = (struct choice){growth->best_pool, growth->best, growth->best_location};
        if (tt_str_eq_c(tt_view_str(&growth->best_pool->view, "spec.locationPolicy"), "Spread")) {
            spread(growth, &choices[count - 1]);
        }
        struct tenant *tenant = tenant_of(growth, growth->best_pool->view.ref.ns);
        if (tenant->is_trusted) {
            nominate_best(growth);
            break;
        }
        tenant->is_done = true;
    }
    if (count == 0) {
        explain(growth);
        return;
    }
    struct tt_pass *pass = growth->scaler->pass;
    size_t first = tt_rng_below(&pass->rng, count);
    for (size_t i = 0; i < count && pass->write_count == 0; i++) {
        struct choice *choice = &choices[(first + i) % count];
        (void)tt_pass_attempt_or_report(pass, choice->pool->view.item, "FailedToScaleUpGroup", grow,
                                        choice);
    }
}

int grow_reconcile(const struct autoscaler *scaler, struct tt_err *err)
{
    const struct sched_cache *cache = scaler->cache;
    nominations_prune(scaler->cache);
    if (!tt_list_empty(&cache->active) || !tt_list_empty(&cache->retry) ||
        sched_shares_wait_ms(&cache->shares) > 0) {
        tt_pass_requeue_after(scaler->pass, NODE_POOL_PERIOD_MS);
    }
    if (tt_list_empty(&cache->waiting) && tt_list_empty(&cache->waiting_for_others)) {
        return TT_OK;
    }
    TT_AUTO_FREE struct growth *growth = TT_NEW(struct growth);
    growth->scaler = scaler;
    growth->tenants = tt_map_new(TENANTS_MAX, tt_free);
    int r = load(growth, err);
    if (r == TT_OK && growth->pool_count > 0) {
        tt_pass_requeue_after(scaler->pass, 5 * NODE_POOL_PERIOD_MS); /* members become overdue */
        bool is_complete = place_on_upcoming(growth);
        r = tenant_reserve_nodes(growth, err);
        if (r == TT_OK && scaler->pass->write_count > 0) { /* a changing pool must not fail these */
            r = TT_FAIL(err, TT_EBUSY, "the pools will grow in the next pass");
        } else if (r == TT_OK && is_complete) {
            grow_best(growth);
        }
        pop_nodes(growth, 0);
    }
    tt_map_free(growth->tenants);
    return r;
}
