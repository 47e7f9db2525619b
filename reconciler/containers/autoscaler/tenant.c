/* Keeps one namespace from using up a pass that grows the pools, the new nodes of a shared pool,
 * or its members. */
#include "base/clock.h"
#include "base/share.h"
#include "model/kinds/core/quota_usage.h"
#include "reconciler/containers/autoscaler/growth.h"
#include "reconciler/containers/scheduler/default_quota.h"
#include "reconciler/containers/scheduler/node_usage.h"
#include "reconciler/containers/scheduler/nominations.h"
#include "reconciler/containers/scheduler/reservation.h"
#include "reconciler/engine/pass_capacity.h"

/* ---- budgets ---- */

struct tenant *tenant_of(struct growth *growth, struct tt_str ns)
{
    struct tenant *tenant = tt_map_get(growth->tenants, ns);
    if (tenant == NULL && tt_map_count(growth->tenants) < TENANTS_MAX) {
        tenant = TT_NEW(struct tenant);
        tenant->is_trusted = template_is_shared(growth->scaler->pass, ns);
        tenant->has_tenants = tt_pass_has_tenants(growth->scaler->pass, ns);
        int r = tt_map_set(growth->tenants, ns, tenant, NULL);
        TT_ASSERT(r == TT_OK);
    }
    return tenant != NULL ? tenant : &growth->others;
}

void tenant_charge(struct growth *growth, struct tenant *tenant)
{
    uint64_t now_ns = tt_clock_thread_ns();
    size_t size = tt_arena_used(growth->scaler->pass->arena);
    if (tenant != NULL) {
        tenant->cpu_ns += now_ns - growth->charged_ns;
        tenant->arena_size += size - growth->charged_size;
    }
    growth->charged_ns = now_ns;
    growth->charged_size = size;
}

bool tenant_is_spent(const struct tenant *tenant)
{
    return !tenant->is_trusted &&
           (tenant->cpu_ns > TENANT_CPU_NS_MAX || tenant->arena_size > TENANT_ARENA_MAX);
}

/* ---- DaemonSet pods ---- */

static void sum_overhead(struct growth *growth, struct sample *sample)
{
    const struct node_info *node = sample->node;
    for (const struct tt_list *at = node->pods.next; at != &node->pods; at = at->next) {
        const struct pod_info *pod = TT_CONTAINER_OF(at, struct pod_info, on_node);
        if (!pod->is_daemon) {
            continue;
        }
        struct tenant *tenant = tenant_of(growth, pod->ns);
        if (pod->priority > 0 || !tenant->has_tenants) {
            resources_add_relevant(&sample->fixed_overhead, &pod->requests, 1, &node->allocatable);
        }
        if (tenant_is_spent(tenant)) {
            resources_add_relevant(&sample->overhead, &pod->requests, 1, &node->allocatable);
        } else {
            resources_add(&sample->overhead, &pod->requests);
            tenant_charge(growth, tenant);
        }
    }
}

struct samples samples_collect(struct growth *growth, const struct node_pool *pool,
                               int64_t location)
{
    struct sample *items = tt_xcalloc(pool->count + 1, sizeof *items);
    size_t count = 0;
    tenant_charge(growth, NULL);
    for (size_t i = 0; i < pool->count; i++) {
        const struct node_info *node = pool->nodes[i].node;
        if (node == NULL || pool->nodes[i].location != location || node->dedicated.len > 0) {
            continue;
        }
        TT_AUTO_FREE char *key = tt_xasprintf("o/core/nodes//%s", node->name);
        const struct tt_item *item = tt_version_get(growth->scaler->pass->version, tt_str_c(key));
        if (item != NULL && node->is_ready) {
            items[count] = (struct sample){.node = node, .create_revision = item->create_revision};
            sum_overhead(growth, &items[count++]);
        }
    }
    return (struct samples){pool, location, ++growth->last_samples_id, items, count};
}

void samples_fini(struct samples *samples)
{
    for (size_t i = 0; i < samples->count; i++) {
        resources_fini(&samples->items[i].overhead);
        resources_fini(&samples->items[i].fixed_overhead);
    }
    tt_free(samples->items);
}

static bool fits(const struct node_info *node, const struct resources *used,
                 const struct resources *requests)
{
    struct tt_str extra;
    return resources_check(&node->allocatable, used, requests, &extra) == RESOURCES_FIT;
}

/* Returns the excess of unusable nodes over usable ones among those that are newer than the pod. */
static int count_unusable(struct growth *growth, const struct movable *pod,
                          const struct samples *samples, bool is_reserved)
{
    int excess = 0;
    for (const struct sample *at = samples->items; at < samples->items + samples->count; at++) {
        const struct resources *used = is_reserved ? &at->fixed_overhead : &at->overhead;
        if (at->create_revision > pod->view.item->create_revision) {
            excess += used->pods == 0 || fits(at->node, used, &pod->info->requests) ? -1 : 1;
        }
    }
    tenant_charge(growth, tenant_of(growth, pod->info->ns));
    return excess;
}

/* Returns the number of members at which a namespace gets no further one, once the pool has grown
 * by `added`. Unlike tt_share_fits, it grants the last member, because pools can be small. */
static int64_t share_of(const struct node_pool *pool, int64_t added)
{
    return TT_SHARE_FACTOR *
           (tt_json_get_i64(pool->settings, "maxReplicas", 0) - pool->size - added);
}

/* Reports whether a reservation would make room for a displaced pod. Only a shared pool qualifies,
 * because a tenant can give the members of its own pool any name. */
static bool can_reserve(struct growth *growth, const struct movable *pod,
                        const struct samples *samples)
{
    return pod->info->priority >= 0 && tenant_of(growth, samples->pool->view.ref.ns)->is_trusted &&
           count_unusable(growth, pod, samples, true) < UNUSABLE_NODES_MAX;
}

bool tenant_is_displaced(struct growth *growth, const struct movable *pod,
                         const struct samples *samples)
{
    int excess = count_unusable(growth, pod, samples, false);
    if (excess < UNUSABLE_NODES_MAX) {
        return false;
    }
    growth->has_displaced = true;
    /* The share bounds the growth if nodes keep registering before they are reserved. */
    return !growth->may_reserve || excess >= share_of(samples->pool, 0) ||
           !can_reserve(growth, pod, samples);
}

static bool needs_reservation(struct growth *growth, const struct node_info *node,
                              const struct samples *samples)
{
    for (const struct movable *pod = growth->pods; pod < growth->pods + growth->pod_count; pod++) {
        if (pod->info->node == node &&
            (count_unusable(growth, pod, samples, false) >= UNUSABLE_NODES_MAX ||
             nominations_get(growth->scaler->cache, pod->info).failure_count >=
                 UNUSABLE_NODES_MAX) &&
            can_reserve(growth, pod, samples)) {
            return true;
        }
    }
    return false;
}

int tenant_reserve_nodes(struct growth *growth, struct tt_err *err)
{
    const struct autoscaler *scaler = growth->scaler;
    struct samples samples = {0};
    int r = TT_OK;
    for (size_t i = 0; r == TT_OK && i < growth->node_count; i++) {
        const struct origin *origin = &growth->origins[i];
        TT_ASSERT(origin->pool != NULL);
        if (origin->member.len == 0 || growth->nodes[i]->dedicated.len > 0) {
            continue;
        }
        if (samples.pool != origin->pool || samples.location != origin->location) {
            samples_fini(&samples);
            samples = samples_collect(growth, origin->pool, origin->location);
        }
        if (needs_reservation(growth, growth->nodes[i], &samples)) {
            r = reservation_add_joining(scaler->pass, scaler->cache, origin->member, err);
        }
    }
    samples_fini(&samples);
    return r;
}

/* ---- the share of a pool's members ---- */

/* Reports whether the pods of other namespaces leave room for `pod` on the node. */
static bool fits_beside_others(const struct node_info *node, const struct pod_info *pod)
{
    struct resources used = {0};
    for (const struct tt_list *at = node->pods.next; at != &node->pods; at = at->next) {
        const struct pod_info *other = TT_CONTAINER_OF(at, struct pod_info, on_node);
        if (!tt_str_eq(other->ns, pod->ns)) {
            resources_add_relevant(&used, &other->requests, 1, &node->allocatable);
        }
    }
    bool has_room = fits(node, &used, &pod->requests);
    resources_fini(&used);
    return has_room;
}

/* Reports whether the node counts toward the share of the pod's namespace. An empty node counts if
 * it has the requested location, because a tenant can delete its pods and occupy it later. */
static bool counts_toward_share(const struct tenant *tenant, const struct pod_info *pod,
                                const struct node_info *node, bool is_same_location)
{
    bool has_pod = false, has_daemon = false;
    for (const struct tt_list *at = node->pods.next; at != &node->pods; at = at->next) {
        const struct pod_info *other = TT_CONTAINER_OF(at, struct pod_info, on_node);
        if (tt_str_eq(other->ns, pod->ns)) {
            *(other->is_daemon ? &has_daemon : &has_pod) = true;
        } else if (!other->is_daemon) {
            return false;
        }
    }
    if (has_pod) { /* an explicit quota on CPU limits the nodes whose CPU is mostly requested */
        return tenant->has_default_limit ||
               2 * node->requested.cpu_milli <= node->allocatable.cpu_milli;
    }
    return is_same_location && (has_daemon ? fits_beside_others(node, pod)
                                           : fits(node, &node->requested, &pod->requests));
}

/* Reads the namespace's settings. After a failed read, the share applies without exemptions. */
static void load_share(struct tt_pass *pass, struct tenant *tenant, struct tt_str ns)
{
    const struct tt_object_ref ref = {
        .resource = TT_STR("resourcequotas"), .ns = ns, .name = TT_STR(TT_DEFAULT_QUOTA_NAME)};
    struct tt_view quota;
    tenant->has_share = true;
    tenant->has_default_limit =
        default_quotas_check_enabled(pass, ns, &tenant->has_share, NULL) != TT_OK ||
        tt_pass_get(pass, &ref, &quota, NULL) != TT_OK ||
        yyjson_obj_get(tt_json_get(quota.root, "spec.hard"), "requests.cpu") != NULL;
}

static int64_t count_used_members(const struct tenant *tenant, const struct pod_info *pod,
                                  const struct samples *samples)
{
    int64_t count = 0;
    for (size_t i = 0; tenant->has_share && i < samples->pool->count; i++) {
        const struct pool_node *member = &samples->pool->nodes[i];
        count +=
            pool_node_is_adopted(member) && !pool_node_is_retired(member) &&
            member->node->is_ready && !member->node->is_cordoned &&
            counts_toward_share(tenant, pod, member->node, member->location == samples->location);
    }
    return count;
}

bool tenant_may_add_node(struct growth *growth, const struct pod_info *pod,
                         const struct samples *samples, int64_t added)
{
    const struct node_pool *pool = samples->pool;
    struct tenant *tenant = tenant_of(growth, pod->ns);
    int64_t share = share_of(pool, added);
    if (pool->size + added < share || tenant->is_trusted || tt_str_eq(pod->ns, pool->view.ref.ns)) {
        return true;
    }
    if (tenant->samples_id == 0) {
        load_share(growth->scaler->pass, tenant, pod->ns);
    }
    if (tenant->samples_id != samples->id) {
        tenant->samples_id = samples->id;
        tenant->used_count = count_used_members(tenant, pod, samples);
    }
    int64_t count = tenant->used_count;
    for (size_t i = 0; tenant->has_share && i + 1 < growth->node_count; i++) {
        const struct origin *origin = &growth->origins[i];
        count += origin->pool == pool && counts_toward_share(tenant, pod, growth->nodes[i],
                                                             origin->location == samples->location);
    }
    tenant_charge(growth, tenant);
    return !tenant->has_share || count < share;
}

/* ---- the headroom for other namespaces ---- */

static void add_own_daemons(struct basic_amounts *sum, const struct node_info *node,
                            struct tt_str ns)
{
    for (const struct tt_list *at = node->pods.next; at != &node->pods; at = at->next) {
        const struct pod_info *pod = TT_CONTAINER_OF(at, struct pod_info, on_node);
        if (pod->is_daemon && pod->priority >= 0 && tt_str_eq(pod->ns, ns)) {
            basic_amounts_add(sum, &pod->requests);
        }
    }
}

bool tenant_keeps_headroom(struct growth *growth, struct pod_info *pod,
                           const struct samples *samples)
{
    const struct autoscaler *scaler = growth->scaler;
    struct node_info *node = pod->node;
    struct basic_amounts requests = basic_amounts_of(&pod->requests);
    struct headroom headroom;
    if (pod->priority < 0 || headroom_capacity_of(node, HEADROOM_SHARED) == 0) {
        return true;
    }
    if (pod->lacks_headroom) {
        return false; /* the scheduler's measurement already includes the new node */
    }
    if (samples->count > 0) { /* the simulation omits the DaemonSets of tenants */
        add_own_daemons(&requests, samples->items[0].node, pod->ns);
    }
    sched_cache_move(scaler->cache, pod, NULL);
    bool is_allowed =
        default_quotas_load_headroom(scaler->quotas, scaler, pod->ns, &headroom, NULL) == TT_OK &&
        headroom_allows(&headroom, node, &requests);
    sched_cache_move(scaler->cache, pod, node);
    tenant_charge(growth, tenant_of(growth, pod->ns));
    return is_allowed;
}
