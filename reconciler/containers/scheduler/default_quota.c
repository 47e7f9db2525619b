/* A namespace may request three quarters of the shared capacity that other namespaces leave free
 * (base/share.h), plus its dedicated nodes. The capacity includes nodes that are not ready and
 * those that a shared pool can add, so that a quota prevents neither a failover nor a scale-up. A
 * limit never falls below the namespace's peak requests, so that its pods can always be replaced.
 * A limit on an extended resource or on huge pages allows at least one device or page (ADR 0584).
 *
 * Each namespace has its own key, because its pods' admission keeps writing its quota. */
#include "reconciler/containers/scheduler/default_quota.h"

#include "base/share.h"
#include "lib/json/build.h"
#include "model/kinds/core/quota_usage.h"
#include "model/kinds/core/system_namespace.h"
#include "model/schema/format.h"
#include "reconciler/containers/autoscaler/node_pool.h"
#include "reconciler/containers/scheduler/node_usage.h"
#include "reconciler/engine/pass_capacity.h"

#define KEY_SUFFIX  "/*quota" /* no object has this name */
#define PEAK_PREFIX "tutti.dev/peak-"
#define NO_LIMIT    (-1)

enum {
    NAMESPACES_MAX = 1 << 22,
    USAGES_MAX = 1 << 24, /* more than all candidates, cached pods and nodes together */
    STANDARD_RESOURCES = 3,
    RESOURCES_MAX = STANDARD_RESOURCES + 32,
    NAME_SIZE = 336,           /* more than the longest qualified name */
    PEAK_SUFFIX_SIZE_MAX = 58, /* what "peak-" leaves of an annotation's name */
    RETRY_MS = 10000,
    PERIOD_MS = 1000,
    PERIOD_MS_PER_NAMESPACE = 20, /* at most 50 passes per second */
    PODS_PER_PERIOD_MS = 20,      /* a measurement visits every pod */
    TOLERANCE = 16,               /* a change of less than 1/16 is not written */
};

struct resource {
    char name[NAME_SIZE], hard[NAME_SIZE], peak[NAME_SIZE];
    int64_t step;   /* amounts are rounded up to a multiple of it */
    tt_i128 nano;   /* of one unit */
    bool is_binary; /* the format of its quantities */
};

static const struct resource standard_resources[STANDARD_RESOURCES] = {
    {"cpu", "requests.cpu", "tutti.dev/peak-cpu", 1, TT_QUANTITY_ONE / 1000, false},
    {"memory", "requests.memory", "tutti.dev/peak-memory", 1 << 20, TT_QUANTITY_ONE, true},
    {"ephemeral-storage", "requests.ephemeral-storage", "tutti.dev/peak-ephemeral-storage", 1 << 20,
     TT_QUANTITY_ONE, true},
};

static const char *const usable_peak_names[HEADROOM_SCOPES] = {
    [HEADROOM_UNTAINTED] = PEAK_PREFIX "usable-capacity",
    [HEADROOM_SHARED] = PEAK_PREFIX "usable-capacity-with-taints",
};

/* Millicores, bytes and devices, in the order of `resources`. */
struct amounts {
    tt_i128 of[RESOURCES_MAX];
};
struct namespace_usage {
    struct amounts requested; /* by its pods on all nodes */
    struct amounts shared;    /* by its pods on shared nodes */
    struct amounts dedicated; /* the capacity of its dedicated nodes */
};
struct default_quotas {
    struct tt_map *candidates;      /* owned; namespaces that may need a default quota */
    struct tt_map *pool_namespaces; /* owned; those that have had an autoscaled ServerPool */
    uint64_t due_ms;                /* monotonic; when the batched changes are reconciled */
    bool is_outdated;               /* the measurement must be repeated at due_ms */
    bool has_blocked;               /* see default_quotas_take_blocked */
    uint64_t retry_ms;              /* monotonic; see default_quotas_retry_blocked; 0: none */
    /* The last measurement: */
    struct tt_map *usage; /* owned; namespace → struct namespace_usage; NULL: none yet */
    struct amounts capacity, requested;       /* of the shared nodes */
    struct resource resources[RESOURCES_MAX]; /* the standard ones, then those of shared nodes */
    size_t resource_count;                    /* 0: none yet */
    int64_t usable_of_nodes[HEADROOM_SCOPES]; /* if they were empty (headroom.h) */
    int64_t usable_of_pools[HEADROOM_SCOPES]; /* the same for future nodes */
};
struct quota_pass {
    const struct resource *resources;      /* borrowed from the measurement */
    size_t resource_count;                 /* 0: the namespace needs no default quota */
    struct tt_pass *pass;                  /* borrowed */
    struct tt_view quota;                  /* the default quota; item NULL: none */
    bool is_limited[RESOURCES_MAX];        /* by another quota */
    struct amounts hard, peak;             /* desired; NO_LIMIT: omitted */
    int64_t usable_peaks[HEADROOM_SCOPES]; /* desired; see struct headroom */
};

struct default_quotas *default_quotas_new(void)
{
    struct default_quotas *quotas = TT_NEW(struct default_quotas);
    quotas->candidates = tt_map_new(NAMESPACES_MAX, NULL);
    quotas->pool_namespaces = tt_map_new(NAMESPACES_MAX, NULL);
    memcpy(quotas->resources, standard_resources, sizeof standard_resources);
    return quotas;
}

void default_quotas_free(struct default_quotas *quotas)
{
    if (quotas != NULL) {
        tt_map_free(quotas->candidates);
        tt_map_free(quotas->pool_namespaces);
        tt_map_free(quotas->usage);
        tt_free(quotas);
    }
}

/* ---- observation ---- */

static void enqueue(struct tt_observer *observer, struct tt_str ns, uint64_t delay_ms)
{
    char key[TT_OBJECT_KEY_SIZE_MAX];
    (void)snprintf(key, sizeof key, "%.*s" KEY_SUFFIX, TT_STR_ARG(ns)); /* a name fits */
    tt_observe_add(observer, tt_str_c(key), delay_ms);
}

/* Enqueues all candidates for the end of the current period, or starts a period. */
static void enqueue_all(struct default_quotas *quotas, const struct sched_cache *cache,
                        struct tt_observer *observer)
{
    struct tt_str ns;
    void *value;
    quotas->is_outdated = true;
    if (observer->now_ms < quotas->due_ms) {
        return;
    }
    uint64_t period_ms = PERIOD_MS + PERIOD_MS_PER_NAMESPACE * tt_map_count(quotas->candidates) +
                         tt_map_count(cache->pods_by_key) / PODS_PER_PERIOD_MS;
    quotas->due_ms = observer->now_ms + period_ms;
    tt_map_free(TT_TAKE(quotas->usage)); /* passes of the previous period may still be queued */
    for (size_t at = 0; tt_map_next(quotas->candidates, &at, &ns, &value);) {
        enqueue(observer, ns, period_ms);
    }
}

/* Enqueues `ns` if it is a candidate, or becomes one through `is_candidate`. */
static void enqueue_one(struct default_quotas *quotas, struct tt_str ns, bool is_candidate,
                        struct tt_observer *observer)
{
    if (!tt_namespace_is_system(ns) &&
        (is_candidate ? tt_map_set(quotas->candidates, ns, quotas, NULL) == TT_OK
                      : tt_map_get(quotas->candidates, ns) != NULL)) {
        enqueue(observer, ns, 0);
    }
}

static void observe_namespace(struct default_quotas *quotas, const struct sched_cache *cache,
                              const struct tt_change *change, struct tt_str name,
                              struct tt_observer *observer)
{
    if (change->item == NULL) {
        (void)tt_map_remove(quotas->candidates, name); /* may be absent */
        (void)tt_map_remove(quotas->pool_namespaces, name);
        return;
    }
    if (tt_str_eq_c(name, TT_SYSTEM_NAMESPACE) ||
        tt_map_get(quotas->pool_namespaces, name) != NULL) {
        enqueue_all(quotas, cache, observer);
    }
    enqueue_one(quotas, name,
                tt_observe_contains(observer, change->item, TT_DEFAULT_QUOTA_ANNOTATION) ||
                    tt_observe_contains(observer, change->item, TT_TENANTS_ANNOTATION),
                observer);
}

static void observe_pool(struct default_quotas *quotas, const struct sched_cache *cache,
                         const struct tt_change *change, struct tt_str ns,
                         struct tt_observer *observer)
{
    if (tt_map_get(quotas->pool_namespaces, ns) != NULL ||
        (tt_observe_contains(observer, change->item, "\"nodeAutoscaling\"") &&
         tt_map_set(quotas->pool_namespaces, ns, quotas, NULL) == TT_OK)) {
        enqueue_all(quotas, cache, observer);
    }
}

void default_quotas_observe(struct default_quotas *quotas, const struct sched_cache *cache,
                            const struct tt_change *change, const struct tt_object_ref *ref,
                            struct tt_observer *observer)
{
    if (ref->group.len == 0) {
        if (tt_str_eq(ref->resource, TT_STR("pods")) || tt_str_eq(ref->resource, TT_STR("nodes"))) {
            enqueue_all(quotas, cache, observer);
        } else if (tt_str_eq(ref->resource, TT_STR("namespaces"))) {
            observe_namespace(quotas, cache, change, ref->name, observer);
        } else if (tt_str_eq(ref->resource, TT_STR("resourcequotas")) &&
                   (change->item == NULL ||
                    tt_predicate_generation_changed(change, ref, observer))) {
            enqueue_one(quotas, ref->ns, tt_str_eq_c(ref->name, TT_DEFAULT_QUOTA_NAME), observer);
        }
    } else if (tt_str_eq(ref->resource, TT_STR("serverpools"))) {
        observe_pool(quotas, cache, change, ref->ns, observer);
    }
}

bool default_quotas_is_key(struct tt_str key)
{
    return tt_str_ends(key, TT_STR(KEY_SUFFIX));
}

/* ---- measurement ---- */

static tt_i128 larger(tt_i128 a, tt_i128 b)
{
    return a > b ? a : b;
}

/* Describes an extended resource or a size of huge pages that `node` lists. Returns false for any
 * other name. Accepts an extended resource without capacity, because its plugin may restart. */
static bool describe(const struct node_info *node, struct tt_str name, struct resource *resource)
{
    const struct tt_str pages = TT_STR("hugepages-");
    struct tt_quantity size;
    *resource = (struct resource){
        .step = 1, .nano = TT_QUANTITY_ONE, .is_binary = tt_str_find(name, '/') < 0};
    if (resource->is_binary &&
        !(tt_str_starts(name, pages) && resources_amount(&node->allocatable, name) > 0 &&
          tt_quantity_parse(tt_str_skip(name, pages.len), &size) &&
          tt_quantity_value(&size, &resource->step) && resource->step > 0)) {
        return false;
    }
    struct tt_str suffix =
        tt_str_skip(name, name.len > PEAK_SUFFIX_SIZE_MAX ? name.len - PEAK_SUFFIX_SIZE_MAX : 0);
    /* A truncated name is too long to be valid. */
    (void)snprintf(resource->name, NAME_SIZE, "%.*s", TT_STR_ARG(name));
    (void)snprintf(resource->hard, NAME_SIZE, "requests.%.*s", TT_STR_ARG(name));
    (void)snprintf(resource->peak, NAME_SIZE, PEAK_PREFIX "%.*s", TT_STR_ARG(suffix));
    char *slash = strchr(resource->peak + sizeof PEAK_PREFIX - 1, '/');
    if (slash != NULL) {
        *slash = '_';
    }
    return format_qualified_name(name) == NULL &&
           format_qualified_name(tt_str_c(resource->hard)) == NULL;
}

/* Appends the resources of a shared node that quotas->resources lacks. */
static void discover(struct default_quotas *quotas, const struct node_info *node)
{
    yyjson_val *allocatable = tt_json_get(node->view.root, "status.allocatable"), *key;
    yyjson_obj_iter names = yyjson_obj_iter_with(allocatable);
    while (quotas->resource_count < RESOURCES_MAX && (key = yyjson_obj_iter_next(&names)) != NULL) {
        struct tt_str name = tt_json_str_of(key);
        size_t i = 0;
        while (i < quotas->resource_count && !tt_str_eq_c(name, quotas->resources[i].name)) {
            i++;
        }
        if (i == quotas->resource_count && describe(node, name, &quotas->resources[i])) {
            quotas->resource_count++;
        }
    }
}

static void add(const struct default_quotas *quotas, struct amounts *sum,
                const struct resources *part)
{
    for (size_t i = 0; i < quotas->resource_count; i++) {
        sum->of[i] += resources_amount(part, tt_str_c(quotas->resources[i].name));
    }
}

static struct namespace_usage *usage_of(struct default_quotas *quotas, struct tt_str ns)
{
    struct namespace_usage *usage = tt_map_get(quotas->usage, ns);
    if (usage == NULL) {
        usage = TT_NEW(struct namespace_usage);
        int r = tt_map_set(quotas->usage, ns, usage, NULL);
        TT_ASSERT(r == TT_OK); /* see USAGES_MAX */
    }
    return usage;
}

static void measure_node(struct default_quotas *quotas, const struct node_info *node,
                         uint64_t now_ms)
{
    bool is_shared = node->dedicated.len == 0;
    add(quotas, is_shared ? &quotas->capacity : &usage_of(quotas, node->dedicated)->dedicated,
        &node->allocatable);
    for (enum headroom_scope scope = 0; scope < HEADROOM_SCOPES; scope++) {
        quotas->usable_of_nodes[scope] += headroom_capacity_of(node, scope);
    }
    for (const struct tt_list *at = node->pods.next; at != &node->pods; at = at->next) {
        const struct pod_info *pod = TT_CONTAINER_OF(at, struct pod_info, on_node);
        if (pod_info_is_expired(pod, now_ms)) {
            continue; /* it may be outside its quota, so it must not lower those of others */
        }
        struct namespace_usage *usage = usage_of(quotas, pod->ns);
        add(quotas, &usage->requested, &pod->requests);
        if (is_shared && pod->priority >= 0) { /* an ordinary pod can preempt the others */
            add(quotas, &usage->shared, &pod->requests);
            add(quotas, &quotas->requested, &pod->requests);
        }
    }
}

struct pool_scan {
    const struct autoscaler *scaler; /* borrowed */
    struct default_quotas *quotas;   /* borrowed */
};

/* Adds the nodes that a pool can still create, each as large as its largest location. */
static int measure_pool(void *ctx, const struct tt_view *view, struct tt_err *err)
{
    const struct pool_scan *scan = ctx;
    struct amounts largest = {0};
    tt_i128 usable[HEADROOM_SCOPES] = {0};
    struct node_pool pool;
    (void)err; /* the node autoscaler cannot grow a pool that fails to load either */
    if (tt_view_is_deleting(view) || node_pool_load(scan->scaler, view, &pool, NULL) != TT_OK) {
        return TT_OK;
    }
    int64_t missing = tt_json_get_i64(pool.settings, "maxReplicas", 0);
    for (size_t i = 0; i < pool.count; i++) {
        missing -= pool.nodes[i].node != NULL;
    }
    for (size_t at = 0; missing > 0 && tt_pool_location(view->root, at) != NULL; at++) {
        struct node_info *node = template_add_node(&pool, (int64_t)at);
        struct amounts one = {0};
        if (node != NULL) {
            discover(scan->quotas, node);
            add(scan->quotas, &one, &node->allocatable);
            for (enum headroom_scope scope = 0; scope < HEADROOM_SCOPES; scope++) {
                usable[scope] = larger(usable[scope], headroom_capacity_of(node, scope));
            }
            sched_cache_remove_simulated(scan->scaler->cache, node);
        }
        for (size_t i = 0; i < RESOURCES_MAX; i++) {
            largest.of[i] = larger(largest.of[i], one.of[i]);
        }
    }
    for (size_t i = 0; i < RESOURCES_MAX; i++) {
        scan->quotas->capacity.of[i] += largest.of[i] * missing;
    }
    for (enum headroom_scope scope = 0; scope < HEADROOM_SCOPES; scope++) {
        scan->quotas->usable_of_pools[scope] += (int64_t)usable[scope] * missing;
    }
    return TT_OK;
}

/* Measures the capacity and the requests. Reads only the pools that an administrator shares,
 * because a tenant can declare any capacity for its own. */
static int measure(struct default_quotas *quotas, const struct autoscaler *scaler,
                   struct tt_err *err)
{
    struct tt_object_ref pools = {.group = TT_STR(NODE_POOL_GROUP),
                                  .resource = TT_STR("serverpools")};
    struct pool_scan scan = {scaler, quotas};
    const struct tt_pass_search search = {&pools, TT_STR("\"nodeAutoscaling\""), measure_pool,
                                          &scan};
    void *value;
    int r = TT_OK;
    tt_map_free(TT_TAKE(quotas->usage));
    quotas->capacity = quotas->requested = (struct amounts){0};
    memset(quotas->usable_of_nodes, 0, sizeof quotas->usable_of_nodes);
    memset(quotas->usable_of_pools, 0, sizeof quotas->usable_of_pools);
    quotas->resource_count = STANDARD_RESOURCES;
    for (size_t i = 0; i < scaler->cache->node_count; i++) {
        if (scaler->cache->nodes[i]->dedicated.len == 0) {
            discover(quotas, scaler->cache->nodes[i]);
        }
    }
    for (size_t at = 0;
         r == TT_OK && tt_map_next(quotas->pool_namespaces, &at, &pools.ns, &value);) {
        if (template_is_shared(scaler->pass, pools.ns)) {
            r = tt_pass_search(scaler->pass, &search, err);
        }
    }
    r = tt_pass_check_memory(scaler->pass, r, err);
    if (r != TT_OK) {
        return r;
    }
    quotas->usage = tt_map_new(USAGES_MAX, tt_free);
    for (size_t i = 0; i < scaler->cache->node_count; i++) {
        measure_node(quotas, scaler->cache->nodes[i], scaler->pass->now_ms);
    }
    quotas->is_outdated = false;
    return TT_OK;
}

/* ---- decision ---- */

static tt_i128 parse_amount(const struct quota_pass *rec, size_t i, struct tt_str text)
{
    struct tt_quantity quantity;
    return tt_quantity_parse(text, &quantity) ? quantity.nano / rec->resources[i].nano : NO_LIMIT;
}

static tt_i128 stored_hard(const struct quota_pass *rec, size_t i)
{
    yyjson_val *hard = tt_json_get(rec->quota.root, "spec.hard");
    return parse_amount(rec, i, tt_json_str_of(yyjson_obj_get(hard, rec->resources[i].hard)));
}

static tt_i128 stored_peak(const struct quota_pass *rec, size_t i)
{
    return parse_amount(rec, i, tt_node_annotation(rec->quota.root, rec->resources[i].peak));
}

/* Returns the peak for the headroom, which has the unit of CPU, or 0 if there is none. */
static int64_t stored_usable_peak(const struct tt_view *quota, enum headroom_scope scope)
{
    struct tt_quantity quantity;
    int64_t peak = 0;
    bool is_valid =
        tt_quantity_parse(tt_node_annotation(quota->root, usable_peak_names[scope]), &quantity) &&
        tt_quantity_milli(&quantity, &peak);
    return is_valid ? peak : 0;
}

static tt_i128 round_up(const struct quota_pass *rec, size_t i, tt_i128 amount)
{
    amount = amount < INT64_MAX / 2 ? amount : INT64_MAX / 2; /* pods may request any amount */
    return (amount + rec->resources[i].step - 1) / rec->resources[i].step * rec->resources[i].step;
}

/* Returns a namespace's share of the `available` devices or pages of the size `step`. */
static tt_i128 device_share(tt_i128 available, int64_t step)
{
    return larger(available * TT_SHARE_FACTOR / (TT_SHARE_FACTOR + 1) / step, 1) * step;
}

static void decide(struct quota_pass *rec, struct default_quotas *quotas, size_t i)
{
    const struct namespace_usage *usage = usage_of(quotas, rec->pass->ns);
    tt_i128 capacity = quotas->capacity.of[i], hard = stored_hard(rec, i);
    tt_i128 available = larger(capacity - (quotas->requested.of[i] - usage->shared.of[i]), 0);
    tt_i128 requested = usage->requested.of[i];
    tt_i128 share = available * TT_SHARE_FACTOR / (TT_SHARE_FACTOR + 1);
    bool is_standard = i < STANDARD_RESOURCES;
    if (!is_standard) {
        share = device_share(available, rec->resources[i].step);
    }
    if (rec->is_limited[i] || (capacity == 0 && is_standard) ||
        capacity >= INT64_MAX) { /* or unknown */
        rec->hard.of[i] = rec->peak.of[i] = NO_LIMIT;
        return;
    }
    /* The scheduler rounds requests up, which must not let a tenant raise its limit in steps. */
    requested = hard != NO_LIMIT && requested > hard ? hard : requested;
    rec->peak.of[i] = round_up(rec, i, larger(stored_peak(rec, i), requested));
    rec->hard.of[i] = round_up(rec, i, larger(share + usage->dedicated.of[i], rec->peak.of[i]));
}

static bool differs(tt_i128 stored, tt_i128 desired)
{
    if (stored == NO_LIMIT || desired == NO_LIMIT) {
        return stored != desired;
    }
    return larger(stored - desired, desired - stored) * TOLERANCE > stored;
}

/* ---- reconciliation ---- */

static struct tt_str format_amount(const struct quota_pass *rec, size_t i, tt_i128 amount,
                                   char out[TT_QUANTITY_TEXT_SIZE])
{
    const struct tt_quantity quantity = {amount * rec->resources[i].nano,
                                         rec->resources[i].is_binary ? TT_QUANTITY_BINARY
                                                                     : TT_QUANTITY_DECIMAL};
    return tt_str(out, amount != NO_LIMIT ? tt_quantity_format(&quantity, out) : 0);
}

/* Replaces the spec and the peaks of `object`, of which only the document and the root are used. */
static int fill(const struct quota_pass *rec, struct tt_object *object, struct tt_err *err)
{
    yyjson_mut_val *hard = yyjson_mut_obj(object->doc);
    yyjson_mut_val *spec = TT_JSON_BUILD(object->doc, "{hard: %}", TT_IN(hard));
    bool ok = spec != NULL && tt_json_put(object->doc, object->root, TT_STR("spec"), spec);
    char text[TT_QUANTITY_TEXT_SIZE];
    for (enum headroom_scope scope = 0; ok && scope < HEADROOM_SCOPES; scope++) {
        ok = tt_object_annotate(object, tt_str_c(usable_peak_names[scope]),
                                format_amount(rec, 0, rec->usable_peaks[scope], text),
                                NULL) == TT_OK;
    }
    for (size_t i = 0; ok && i < rec->resource_count; i++) {
        ok = tt_object_annotate(object, tt_str_c(rec->resources[i].peak),
                                format_amount(rec, i, rec->peak.of[i], text), NULL) == TT_OK &&
             (rec->hard.of[i] == NO_LIMIT ||
              tt_json_put_str(object->doc, hard, tt_str_c(rec->resources[i].hard),
                              format_amount(rec, i, rec->hard.of[i], text)));
    }
    return ok ? TT_OK : TT_TOO_LARGE(err, "the default quota");
}

static int write_quota(const struct quota_pass *rec, struct tt_err *err)
{
    struct tt_pass *pass = rec->pass;
    struct tt_object object = {.arena = pass->arena};
    pass->is_essential = pass->is_bounded = true; /* a full share must not keep the quota out */
    if (rec->quota.item != NULL) {
        int r = tt_pass_edit(pass, &rec->quota, &object, err);
        if (r == TT_OK) {
            r = fill(rec, &object, err);
        }
        return r != TT_OK ? r : tt_pass_update(pass, &rec->quota, &object, TT_PART_MAIN, err);
    }
    object.doc = tt_json_new(pass->arena);
    object.root = TT_JSON_BUILD(object.doc, "{metadata: {name: %}}", TT_IN(rec->quota.ref.name));
    int r = object.root != NULL ? fill(rec, &object, err) : TT_TOO_LARGE(err, "the default quota");
    if (r != TT_OK) {
        return r;
    }
    yyjson_mut_doc_set_root(object.doc, object.root);
    return tt_pass_create(pass, tt_pass_kind(pass, &rec->quota.ref), pass->ns, object.doc, err);
}

static int visit_quota(void *ctx, const struct tt_view *view, struct tt_err *err)
{
    struct quota_pass *rec = ctx;
    (void)err; /* cannot fail */
    for (size_t i = 0;
         i < rec->resource_count && !tt_str_eq_c(view->ref.name, TT_DEFAULT_QUOTA_NAME); i++) {
        rec->is_limited[i] |= tt_quota_limits_requests(view->root, rec->resources[i].name);
    }
    return TT_OK;
}

int default_quotas_check_enabled(struct tt_pass *pass, struct tt_str ns, bool *ret_is_enabled,
                                 struct tt_err *err)
{
    const struct tt_object_ref own_ref = {.resource = TT_STR("namespaces"), .name = ns};
    const struct tt_object_ref system_ref = {.resource = TT_STR("namespaces"),
                                             .name = TT_STR(TT_SYSTEM_NAMESPACE)};
    struct tt_view own, system;
    int r = tt_pass_get(pass, &own_ref, &own, err);
    if (r == TT_OK) {
        r = tt_pass_get(pass, &system_ref, &system, err);
    }
    if (r != TT_OK) {
        return r;
    }
    struct tt_str setting = tt_node_annotation(own.root, TT_DEFAULT_QUOTA_ANNOTATION);
    if (setting.len == 0 &&
        tt_str_eq_c(tt_node_annotation(own.root, TT_TENANTS_ANNOTATION), "true")) {
        setting = tt_node_annotation(system.root, TT_DEFAULT_QUOTA_ANNOTATION);
    }
    /* The annotation of kube-system is the cluster's default, not that namespace's setting. */
    *ret_is_enabled = !tt_namespace_is_system(ns) && tt_str_eq_c(setting, "enabled");
    return TT_OK;
}

/* Sets rec->hard and the peaks. */
static int compute_limits(struct quota_pass *rec, struct default_quotas *quotas,
                          const struct autoscaler *scaler, struct tt_err *err)
{
    const struct tt_object_ref all = {.resource = TT_STR("resourcequotas"), .ns = rec->pass->ns};
    bool is_due = quotas->is_outdated && rec->pass->monotonic_ms >= quotas->due_ms;
    int r = quotas->usage == NULL || is_due ? measure(quotas, scaler, err) : TT_OK;
    rec->resources = quotas->resources;
    rec->resource_count = quotas->resource_count;
    if (r == TT_OK) {
        r = tt_pass_each(rec->pass, &all, visit_quota, rec, err);
    }
    for (size_t i = 0; r == TT_OK && i < rec->resource_count; i++) {
        decide(rec, quotas, i);
    }
    struct headroom now;
    if (r == TT_OK) {
        r = default_quotas_load_headroom(quotas, scaler, rec->pass->ns, &now, err);
    }
    for (enum headroom_scope scope = 0; r == TT_OK && scope < HEADROOM_SCOPES; scope++) {
        rec->usable_peaks[scope] = headroom_next_peak(&now, scope);
    }
    return r;
}

int default_quotas_reconcile(struct default_quotas *quotas, const struct autoscaler *scaler,
                             struct tt_err *err)
{
    struct tt_pass *pass = scaler->pass;
    const struct tt_object_ref ref = {.resource = TT_STR("resourcequotas"),
                                      .ns = pass->ns,
                                      .name = TT_STR(TT_DEFAULT_QUOTA_NAME)};
    struct quota_pass rec = {.pass = pass};
    bool is_enabled = false, has_changed = false;
    size_t limit_count = 0;
    int r = tt_pass_get(pass, &ref, &rec.quota, err);
    if (r == TT_OK) {
        r = default_quotas_check_enabled(pass, pass->ns, &is_enabled, err);
    }
    if (r == TT_OK && is_enabled) {
        r = compute_limits(&rec, quotas, scaler, err);
    }
    if (r != TT_OK) {
        return r;
    }
    if (pass->monotonic_ms < quotas->due_ms) { /* this pass may have replaced the batched one */
        tt_pass_requeue_after(pass, quotas->due_ms - pass->monotonic_ms);
    }
    for (size_t i = 0; i < rec.resource_count; i++) {
        limit_count += rec.hard.of[i] != NO_LIMIT;
        has_changed |= differs(stored_hard(&rec, i), rec.hard.of[i]) ||
                       differs(stored_peak(&rec, i), rec.peak.of[i]);
    }
    has_changed |= limit_count != yyjson_obj_size(tt_json_get(rec.quota.root, "spec.hard"));
    for (enum headroom_scope scope = 0; scope < HEADROOM_SCOPES; scope++) {
        has_changed |= rec.usable_peaks[scope] > stored_usable_peak(&rec.quota, scope);
    }
    if (limit_count == 0) {
        return rec.quota.item != NULL ? tt_pass_delete(pass, &rec.quota, -1, err) : TT_OK;
    }
    return has_changed ? write_quota(&rec, err) : TT_OK;
}

/* ---- scheduling ---- */

/* Reports whether `pod` and the bound pods of its namespace fit the limit on rec->resources[0].
 * Computes the limit from the current nodes if the quota lacks it. */
static bool fits_limit(const struct quota_pass *rec, const struct sched_cache *cache,
                       const struct pod_info *pod)
{
    const struct tt_str name = tt_str_c(rec->resources->name);
    tt_i128 own = resources_amount(&pod->requests, name), available = 0, dedicated = 0;
    for (size_t i = 0; i < cache->node_count; i++) {
        const struct node_info *node = cache->nodes[i];
        bool is_shared = node->dedicated.len == 0;
        tt_i128 capacity = resources_amount(&node->allocatable, name);
        available += is_shared ? capacity : 0;
        dedicated += tt_str_eq(node->dedicated, pod->ns) ? capacity : 0;
        for (const struct tt_list *at = node->pods.next; capacity > 0 && at != &node->pods;
             at = at->next) {
            const struct pod_info *other = TT_CONTAINER_OF(at, struct pod_info, on_node);
            if (tt_str_eq(other->ns, pod->ns)) {
                own += resources_amount(&other->requests, name);
            } else if (is_shared && other->priority >= 0) {
                available -= resources_amount(&other->requests, name);
            }
        }
    }
    tt_i128 hard = stored_hard(rec, 0);
    return own <=
           (hard != NO_LIMIT ? hard : device_share(available, rec->resources->step) + dedicated);
}

/* Sets *ret_is_needed to whether the pods of `ns` may exceed its limit on rec->resources[0]. */
static int needs_check(struct quota_pass *rec, struct tt_str ns, bool *ret_is_needed,
                       struct tt_err *err)
{
    struct tt_object_ref ref = {.resource = TT_STR("resourcequotas"), .ns = ns};
    int r = default_quotas_check_enabled(rec->pass, ns, ret_is_needed, err);
    if (r != TT_OK || !*ret_is_needed) {
        return r;
    }
    r = tt_pass_each(rec->pass, &ref, visit_quota, rec, err);
    ref.name = TT_STR(TT_DEFAULT_QUOTA_NAME);
    r = r ? r : tt_pass_get(rec->pass, &ref, &rec->quota, err);
    yyjson_val *amounts = tt_json_get(rec->quota.root, "status.used");
    tt_i128 used =
        parse_amount(rec, 0, tt_json_str_of(yyjson_obj_get(amounts, rec->resources->hard)));
    *ret_is_needed = !rec->is_limited[0] && (used == NO_LIMIT || used > stored_hard(rec, 0));
    return r;
}

int default_quotas_check(struct default_quotas *quotas, const struct autoscaler *scaler,
                         const struct pod_info *pod, const struct node_info *node, bool *ret_fits,
                         struct tt_err *err)
{
    struct resource resource;
    struct tt_str name;
    bool fits = true, is_shared = node->dedicated.len == 0;
    for (size_t at = 0; fits && is_shared && resources_next_extra(&pod->requests, &at, &name);) {
        struct quota_pass rec = {.resources = &resource, .resource_count = 1, .pass = scaler->pass};
        bool is_needed = describe(node, name, &resource);
        int r = is_needed ? needs_check(&rec, pod->ns, &is_needed, err) : TT_OK;
        if (r != TT_OK) {
            return r;
        }
        fits = !is_needed || fits_limit(&rec, scaler->cache, pod);
    }
    quotas->has_blocked |= !fits;
    *ret_fits = fits;
    return TT_OK;
}

static uint64_t count_pods(const struct tt_pass *pass, struct tt_str ns)
{
    TT_AUTO_FREE char *from = tt_xasprintf("o/core/pods/%.*s/", TT_STR_ARG(ns));
    TT_AUTO_FREE char *to = tt_xasprintf("o/core/pods/%.*s0", TT_STR_ARG(ns)); /* '/' + 1 */
    return tt_version_count_range(pass->version, tt_str_c(from), tt_str_c(to));
}

/* Reports whether a namespace other than `ns` and kube-system has tenants or pods. */
static bool has_neighbours(const struct default_quotas *quotas, const struct tt_pass *pass,
                           struct tt_str ns)
{
    struct tt_str other;
    void *value;
    bool found =
        tt_version_count_range(pass->version, TT_STR("o/core/pods/"), TT_STR("o/core/pods0")) >
        count_pods(pass, ns) + count_pods(pass, TT_STR(TT_SYSTEM_NAMESPACE));
    for (size_t at = 0; !found && tt_map_next(quotas->candidates, &at, &other, &value);) {
        found = !tt_str_eq(other, ns) && tt_pass_has_tenants(pass, other);
    }
    return found;
}

int default_quotas_load_headroom(struct default_quotas *quotas, const struct autoscaler *scaler,
                                 struct tt_str ns, struct headroom *ret_headroom,
                                 struct tt_err *err)
{
    const struct tt_object_ref ref = {
        .resource = TT_STR("resourcequotas"), .ns = ns, .name = TT_STR(TT_DEFAULT_QUOTA_NAME)};
    struct tt_view quota;
    int r = tt_pass_peek_object(scaler->pass, &ref, &quota, err);
    if (r != TT_OK) {
        return r;
    }
    struct headroom headroom = headroom_measure(
        scaler->cache, ns, tt_json_get(quota.root, "spec.hard"), scaler->pass->now_ms);
    headroom.is_enforced = headroom.is_enforced && has_neighbours(quotas, scaler->pass, ns);
    for (enum headroom_scope scope = 0; scope < HEADROOM_SCOPES; scope++) {
        headroom.in[scope].peak = stored_usable_peak(&quota, scope);
    }
    if (quota.item != NULL && quotas->resource_count == 0) {
        TT_IGNORE(measure(quotas, scaler, NULL)); /* the quota's pass repeats it after a failure */
    }
    /* A node that has joined since the measurement must not also count as a future one. */
    for (enum headroom_scope scope = 0; scope < HEADROOM_SCOPES; scope++) {
        struct headroom_sums *sums = &headroom.in[scope];
        tt_i128 joined = larger(sums->capacity - quotas->usable_of_nodes[scope], 0);
        int64_t future = (int64_t)larger(quotas->usable_of_pools[scope] - joined, 0);
        sums->capacity += future;
        sums->available += future;
    }
    *ret_headroom = headroom;
    return TT_OK;
}

void default_quotas_set_blocked(struct default_quotas *quotas, struct tt_pass *pass)
{
    quotas->has_blocked = true;
    if (quotas->retry_ms == 0) {
        quotas->retry_ms = pass->monotonic_ms + RETRY_MS;
        tt_pass_requeue_after(pass, RETRY_MS);
    }
}

void default_quotas_retry_blocked(struct default_quotas *quotas, struct sched_cache *cache,
                                  struct tt_pass *pass)
{
    if (quotas->retry_ms > pass->monotonic_ms) {
        tt_pass_requeue_after(pass, quotas->retry_ms - pass->monotonic_ms);
    } else if (quotas->retry_ms != 0) {
        quotas->retry_ms = 0;
        (void)sched_cache_retry_all(cache); /* the caller processes the queue */
    }
}

bool default_quotas_take_blocked(struct default_quotas *quotas)
{
    bool has_blocked = quotas->has_blocked;
    quotas->has_blocked = false;
    return has_blocked;
}
