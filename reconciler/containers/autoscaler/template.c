/* A template describes the nodes that a location produces. A learned template takes precedence over
 * a declared one, so a wrong declaration costs one round of nodes instead of growing the pool to
 * its maximum. It is learned once per revision of the location and the software, so labels that an
 * administrator later gives to one node are not expected of the next.
 *
 * A template from a member with outdated software is provisional, until a current member joins.
 * Without it, the pool could not add nodes for the pods that its update evicts. It only supplements
 * a declared template (ADR 0812). */
#include "base/hash.h"
#include "lib/json/build.h"
#include "model/kinds/core/system_namespace.h"
#include "model/kinds/infra/power.h"
#include "model/schema/format.h"
#include "model/schema/quantity.h"
#include "reconciler/containers/autoscaler/node_pool.h"

#define HOSTNAME_LABEL "kubernetes.io/hostname"
enum { TEMPLATE_ENTRIES_MAX = 128 };

bool template_add_labels(const struct node_pool *pool, yyjson_val *spec, yyjson_mut_doc *doc,
                         yyjson_mut_val *labels)
{
    const struct tt_price_query query = tt_price_query_of_server(spec);
    const struct {
        const char *key;
        struct tt_str value;
    } rows[] = {{TT_POOL_LABEL, pool->view.ref.name},
                {TT_LABEL_PRICE_PROVIDER, query.provider},
                {"topology.kubernetes.io/region", query.region},
                {"node.kubernetes.io/instance-type", query.sku},
                {TT_LABEL_PURCHASE_OPTION, tt_str_c(query.is_spot ? "Spot" : "")}};
    bool ok = labels != NULL;
    for (size_t i = 0; ok && i < sizeof rows / sizeof rows[0]; i++) {
        ok = rows[i].value.len == 0 || format_label_value(rows[i].value) != NULL ||
             yyjson_mut_obj_get(labels, rows[i].key) != NULL ||
             tt_json_put_str(doc, labels, tt_str_c(rows[i].key), rows[i].value);
    }
    return ok;
}

static struct tt_str revision_of(const struct node_pool *pool, int64_t location)
{
    TT_AUTO_BUF struct tt_buf text;
    yyjson_val *parts[] = {tt_pool_location(pool->view.root, (size_t)location),
                           tt_json_get(pool->view.root, "spec.software")};
    tt_buf_init(&text, TT_OBJECT_GROWN_MAX);
    for (size_t i = 0; i < 2 && parts[i] != NULL; i++) {
        tt_json_write(&text, parts[i]);
    }
    const char *hash =
        tt_arena_printf(pool->scaler->pass->arena, "%016llx",
                        (unsigned long long)tt_fnv1a_str(TT_FNV_OFFSET_BASIS, tt_buf_view(&text)));
    return tt_str_c(hash != NULL ? hash : "");
}

static yyjson_val *find(yyjson_val *list, int64_t location)
{
    size_t i, count;
    yyjson_val *item;
    yyjson_arr_foreach(list, i, count, item)
    {
        if (tt_json_get_i64(item, "location", 0) == location) {
            return item;
        }
    }
    return NULL;
}

static yyjson_val *learned(const struct node_pool *pool, int64_t location)
{
    yyjson_val *item = find(yyjson_obj_get(pool->state, "templates"), location);
    return item != NULL && tt_str_eq(tt_json_get_str(item, "revision"), revision_of(pool, location))
               ? item
               : NULL;
}

yyjson_val *template_of(const struct node_pool *pool, int64_t location)
{
    yyjson_val *item = learned(pool, location);
    return item != NULL ? item : find(yyjson_obj_get(pool->settings, "templates"), location);
}

/* Returns a ready Node of the location that is small enough to be copied, or NULL. */
static yyjson_val *sample_of(const struct node_pool *pool, int64_t location, bool is_outdated)
{
    if (tt_view_i64(&pool->view, "status.observedGeneration", 0) !=
        tt_view_i64(&pool->view, "metadata.generation", 0)) {
        return NULL; /* the members' locations refer to an earlier spec */
    }
    for (size_t i = 0; i < pool->count; i++) {
        const struct pool_node *member = &pool->nodes[i];
        if (member->location != location || member->node == NULL || !member->node->is_ready ||
            yyjson_is_true(yyjson_obj_get(member->member, "outdated")) != is_outdated) {
            continue;
        }
        yyjson_val *root = member->node->view.root;
        size_t resources = yyjson_obj_size(tt_json_get(root, "status.allocatable"));
        size_t labels = yyjson_obj_size(tt_json_get(root, "metadata.labels"));
        if (resources > 0 && resources + labels <= TEMPLATE_ENTRIES_MAX) {
            return root;
        }
    }
    return NULL;
}

/* Returns the allocatable memory of the location's newest ready Node, or "" if there is none. */
static struct tt_str newest_memory(const struct node_pool *pool, int64_t location)
{
    struct tt_str memory = TT_STR(""), newest = TT_STR("");
    for (size_t i = 0; i < pool->count; i++) {
        const struct node_info *node = pool->nodes[i].node;
        if (pool->nodes[i].location != location || node == NULL || !node->is_ready) {
            continue;
        }
        struct tt_str created = tt_view_str(&node->view, "metadata.creationTimestamp");
        if (tt_str_cmp(created, newest) >= 0) {
            newest = created;
            memory = tt_view_str(&node->view, "status.allocatable.memory");
        }
    }
    return memory;
}

bool template_learn(struct node_pool *pool)
{
    yyjson_mut_doc *doc = pool->object.doc;
    yyjson_mut_val *list = yyjson_mut_arr(doc);
    bool ok = list != NULL;
    for (int64_t i = 0; ok && i < TT_POOL_AUTOSCALED_LOCATIONS_MAX; i++) {
        yyjson_val *known = learned(pool, i), *current = sample_of(pool, i, false);
        yyjson_val *node = current != NULL ? current : sample_of(pool, i, true);
        bool is_superseded =
            current != NULL && yyjson_is_true(yyjson_obj_get(known, "provisional"));
        if (known != NULL && !is_superseded) {
            /* An upgrade of the agent can change its memory reservation. */
            struct tt_str memory = newest_memory(pool, i);
            yyjson_mut_val *item = yyjson_val_mut_copy(doc, known);
            ok = yyjson_mut_arr_append(list, item) &&
                 (memory.len == 0 || tt_json_set_str(doc, item, "allocatable.memory", memory));
        } else if (node != NULL) {
            yyjson_mut_val *item = TT_JSON_BUILD(
                doc, "{location: %?, revision: %, allocatable: %, labels: %?, provisional: %?}",
                TT_IN(i), TT_IN(revision_of(pool, i)),
                TT_IN(tt_json_get(node, "status.allocatable")),
                TT_IN(tt_json_get(node, "metadata.labels")), TT_IN((bool)(current == NULL)));
            ok = yyjson_mut_arr_append(list, item);
        }
    }
    return ok && node_pool_set(pool, "templates", list);
}

bool template_is_shared(struct tt_pass *pass, struct tt_str ns)
{
    const struct tt_object_ref ref = {.resource = TT_STR("namespaces"), .name = ns};
    struct tt_view view;
    return tt_namespace_is_system(ns) ||
           (tt_pass_get(pass, &ref, &view, NULL) == TT_OK &&
            tt_str_eq_c(tt_node_annotation(view.root, TT_SHARED_NODES_ANNOTATION), "true"));
}

/* Labels a new node as admission would (ADR 0367), whatever its template says. */
static bool dedicate(const struct node_pool *pool, yyjson_mut_doc *doc, yyjson_mut_val *labels)
{
    if (template_is_shared(pool->scaler->pass, pool->view.ref.ns)) {
        (void)tt_json_remove(labels, TT_STR(TT_DEDICATED_LABEL)); /* may be absent */
        return true;
    }
    return tt_json_put_str(doc, labels, TT_STR(TT_DEDICATED_LABEL), pool->view.ref.ns);
}

static bool is_less(struct tt_str a, struct tt_str b)
{
    struct tt_quantity left, right;
    return tt_quantity_parse(a, &left) && tt_quantity_parse(b, &right) &&
           tt_quantity_cmp(&left, &right) < 0;
}

/* Copies the "labels" or "allocatable" of the location's template. Declared values replace
 * provisional ones, except for smaller resources, which could leave evicted pods without a node. */
static yyjson_mut_val *copy_field(const struct node_pool *pool, int64_t location,
                                  yyjson_mut_doc *doc, const char *field)
{
    yyjson_val *item = template_of(pool, location), *given = yyjson_obj_get(item, field);
    yyjson_val *declared =
        yyjson_obj_get(find(yyjson_obj_get(pool->settings, "templates"), location), field);
    yyjson_mut_val *copy = given != NULL ? yyjson_val_mut_copy(doc, given) : yyjson_mut_obj(doc);
    if (!yyjson_is_true(yyjson_obj_get(item, "provisional")) ||
        yyjson_obj_size(declared) > TEMPLATE_ENTRIES_MAX) {
        return copy;
    }
    bool is_resource = strcmp(field, "allocatable") == 0;
    yyjson_val *key, *value;
    size_t i, count;
    yyjson_obj_foreach(declared, i, count, key, value)
    {
        struct tt_str name = tt_json_str_of(key), text = tt_json_str_of(value);
        struct tt_str known = tt_json_str_of(yyjson_obj_getn(given, name.ptr, name.len));
        if (!(is_resource && is_less(text, known)) && !tt_json_put_str(doc, copy, name, text)) {
            return NULL;
        }
    }
    return copy;
}

static yyjson_mut_val *labels_of(const struct node_pool *pool, int64_t location,
                                 yyjson_mut_doc *doc, const char *name)
{
    yyjson_mut_val *labels = copy_field(pool, location, doc, "labels");
    yyjson_val *server = location >= 0 ? tt_pool_location(pool->view.root, (size_t)location) : NULL;
    bool ok = template_add_labels(pool, server, doc, labels) && dedicate(pool, doc, labels) &&
              tt_json_put_str(doc, labels, TT_STR("kubernetes.io/os"), TT_STR("linux")) &&
              tt_json_put_str(doc, labels, TT_STR(HOSTNAME_LABEL), tt_str_c(name));
    return ok ? labels : NULL;
}

struct node_info *template_add_node(const struct node_pool *pool, int64_t location)
{
    struct sched_cache *cache = pool->scaler->cache;
    struct tt_arena *arena = pool->scaler->pass->arena;
    yyjson_val *given = yyjson_obj_get(template_of(pool, location), "allocatable");
    yyjson_mut_doc *doc = tt_json_new(arena);
    /* No pod can refer to this name, because it is not a valid one. */
    const char *name = tt_arena_printf(arena, "new node %zu", cache->node_count);
    size_t entries = yyjson_obj_size(given) +
                     yyjson_obj_size(yyjson_obj_get(template_of(pool, location), "labels"));
    if (doc == NULL || name == NULL || entries > TEMPLATE_ENTRIES_MAX) {
        return NULL;
    }
    yyjson_mut_val *allocatable =
        given != NULL ? copy_field(pool, location, doc, "allocatable")
                      : TT_JSON_BUILD(doc, "{cpu: %, memory: %}", TT_IN("1000"), TT_IN("100Ti"));
    yyjson_mut_val *root =
        TT_JSON_BUILD(doc, "{metadata: {name: %, labels: %}, status: {allocatable: %}}",
                      TT_IN(name), TT_IN(labels_of(pool, location, doc, name)), TT_IN(allocatable));
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, TT_OBJECT_SIZE_MAX);
    if (root != NULL) {
        tt_json_mut_write(&text, root);
    }
    return root != NULL && tt_buf_ok(&text)
               ? sched_cache_add_simulated(cache, tt_str_c(name), tt_buf_view(&text))
               : NULL;
}
