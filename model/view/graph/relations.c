/* The relations between kinds, as tables: what a kind owns, which fields name another object, and
 * which fields select others by label. */
#include "model/kinds/site/placed.h"
#include "model/object/selector.h"
#include "model/object/strategy.h"
#include "model/stack/evaluate.h"
#include "model/stack/inventory.h"
#include "model/view/graph/builder.h"

#define INFRA    "infra.tutti.dev/v1"
#define SITE     "site.tutti.dev/v1"
#define WORKFLOW "workflow.tutti.dev/v1"
#define COUNT(a) (sizeof(a) / sizeof(a)[0])

enum { OWNER_DEPTH_MAX = 16, SELECTOR_STEP_SIZE = 64 };

/* A kind and a collection that its objects own or select. */
struct collection {
    const char *kind; /* NULL: any custom resource, which an operator may reconcile */
    const char *api_version, *plural;
    const char *selector; /* the path of the selector */
};
static const struct collection owned[] = {
    {"Deployment", "apps/v1", "replicasets", NULL},
    {"ReplicaSet", "v1", "pods", NULL},
    {"ReplicationController", "v1", "pods", NULL},
    {"StatefulSet", "v1", "pods", NULL},
    {"DaemonSet", "v1", "pods", NULL},
    {"CronJob", "batch/v1", "jobs", NULL},
    {"Job", "v1", "pods", NULL},
    {"ServerPool", INFRA, "servers", NULL},
    {"ServerPool", INFRA, "software", NULL},
    {"ServerPool", INFRA, "loadbalancerbackends", NULL},
    {"ServerPool", "dns.tutti.dev/v1", "dnsrecordsets", NULL},
    {"Execution", WORKFLOW, "tasks", NULL},
    {"Execution", WORKFLOW, "approvals", NULL},
    {NULL, "apps/v1", "deployments", NULL},
    {NULL, "apps/v1", "statefulsets", NULL},
    {NULL, "batch/v1", "jobs", NULL},
    {NULL, "v1", "services", NULL},
    {NULL, "v1", "pods", NULL},
};
static const struct collection selected[] = {
    {"Service", "v1", "pods", "spec.selector"},
    {"NetworkPolicy", "v1", "pods", "spec.podSelector"},
    {"PodDisruptionBudget", "v1", "pods", "spec.selector"},
    {"FirewallRule", INFRA, "servers", "spec.servers"},
};
/* A field that names another object. Each part of the path but the last leads to a list. */
static const struct reference {
    const char *kind, *path[3];
    enum graph_relation relation;
    const char *api_version, *target;
} references[] = {
    {"Pod", {"spec.nodeName"}, GRAPH_RUNS_ON, "v1", "Node"},
    {"Pod",
     {"spec.volumes", "persistentVolumeClaim.claimName"},
     GRAPH_NEEDS,
     "v1",
     "PersistentVolumeClaim"},
    {"PersistentVolumeClaim", {"spec.volumeName"}, GRAPH_NEEDS, "v1", "PersistentVolume"},
    {"Ingress", {"spec.defaultBackend.service.name"}, GRAPH_NEEDS, "v1", "Service"},
    {"Ingress", {"spec.rules", "http.paths", "backend.service.name"}, GRAPH_NEEDS, "v1", "Service"},
    {"Software", {"spec.server"}, GRAPH_RUNS_ON, INFRA, "Server"},
    {"LoadBalancerBackend", {"spec.loadBalancer"}, GRAPH_NEEDS, INFRA, "LoadBalancer"},
    {"Execution", {"spec.stateMachine"}, GRAPH_NEEDS, WORKFLOW, "StateMachine"},
};

static struct graph_node *add_object(struct graph_builder *builder, yyjson_val *object,
                                     enum graph_role role)
{
    return graph_add(builder, tt_view_id(object), object, role);
}

static struct tt_view_list list_of(const char *api_version, const char *plural, struct tt_str ns)
{
    return (struct tt_view_list){
        .api_version = tt_str_c(api_version), .plural = tt_str_c(plural), .ns = ns};
}

/* Reports whether `object` is a ReplicaSet that is kept only for a rollback. */
static bool is_retired(yyjson_val *object)
{
    return tt_str_eq_c(tt_json_get_str(object, "kind"), "ReplicaSet") &&
           tt_json_get_i64(object, "spec.replicas", 1) == 0 &&
           tt_json_get_i64(object, "status.replicas", 0) == 0;
}

static void add_owned(struct graph_builder *builder, struct graph_node *node,
                      const struct collection *row)
{
    const struct tt_view_list list = list_of(row->api_version, row->plural, node->id.ns);
    const struct graph_dependent *at =
        graph_dependents(builder, &list, tt_json_get_str(node->object, "metadata.uid"));
    for (; at != NULL && graph_step(builder); at = at->next) {
        if (!is_retired(at->object)) {
            graph_link(builder, node, GRAPH_OWNS, add_object(builder, at->object, GRAPH_OWNED));
        }
    }
}

/* Reports whether `labels` has every member of `selector`, which is a Service's selector. */
static bool has_labels(yyjson_val *selector, yyjson_val *labels)
{
    yyjson_val *key, *value;
    size_t i, n;
    yyjson_obj_foreach(selector, i, n, key, value)
    {
        if (!tt_json_iequal(value, yyjson_obj_get(labels, yyjson_get_str(key)))) {
            return false;
        }
    }
    return yyjson_obj_size(selector) > 0;
}

/* Returns a parsed label selector, or NULL. */
static const struct tt_label_selector *parse_selector(struct graph_builder *builder,
                                                      yyjson_val *value)
{
    const struct tt_label_selector *selector = NULL;
    int r = tt_label_selector_ifrom(builder->source->arena, value, &selector, NULL);
    builder->is_truncated |= r == TT_ETOOLARGE;
    return r == TT_OK ? selector : NULL;
}

static void add_selected(struct graph_builder *builder, struct graph_node *node,
                         const struct collection *row)
{
    const struct tt_view_list list = list_of(row->api_version, row->plural, node->id.ns);
    yyjson_val *selector_json = tt_json_get(node->object, row->selector), *item;
    bool is_map = tt_str_eq_c(node->id.kind, "Service");
    const struct tt_label_selector *selector =
        is_map ? NULL : parse_selector(builder, selector_json);
    yyjson_val *items = selector_json != NULL ? graph_list(builder, &list) : NULL;
    enum graph_role role = node->role == GRAPH_ROOT ? GRAPH_OWNED : GRAPH_RELATED;
    size_t i, n,
        weight = selector_json != NULL ? tt_value_size(selector_json) / SELECTOR_STEP_SIZE : 0;
    yyjson_arr_foreach(items, i, n, item)
    {
        builder->steps += weight;
        if (!graph_step(builder)) {
            return;
        }
        yyjson_val *labels = tt_json_get(item, "metadata.labels");
        if (selector != NULL ? tt_label_selector_imatch(selector, labels)
                             : is_map && has_labels(selector_json, labels)) {
            graph_link(builder, node, GRAPH_SELECTS, add_object(builder, item, role));
        }
    }
}

static void add_named(struct graph_builder *builder, struct graph_node *node,
                      const struct reference *row, struct tt_str name)
{
    const struct tt_object_id id = {tt_str_c(row->api_version), tt_str_c(row->target), node->id.ns,
                                    name};
    if (name.len > 0 && graph_step(builder)) {
        graph_link(builder, node, row->relation, graph_add(builder, id, NULL, GRAPH_RELATED));
    }
}

static void add_referenced(struct graph_builder *builder, struct graph_node *node,
                           const struct reference *row)
{
    yyjson_val *first = tt_json_get(node->object, row->path[0]), *item, *inner;
    size_t i, n, j, m;
    if (row->path[1] == NULL) {
        add_named(builder, node, row, tt_json_str_of(first));
        return;
    }
    yyjson_arr_foreach(first, i, n, item)
    {
        yyjson_val *second = tt_json_get(item, row->path[1]);
        add_named(builder, node, row, tt_json_str_of(second));
        yyjson_val *list = row->path[2] != NULL ? second : NULL;
        yyjson_arr_foreach(list, j, m, inner)
        {
            add_named(builder, node, row, tt_json_get_str(inner, row->path[2]));
        }
    }
}

/* ---- sites ---- */

static bool is_placed_by(struct graph_builder *builder, yyjson_val *placement, yyjson_val *object)
{
    bool is_listed = tt_placement_may_select(placement, object);
    builder->steps += tt_value_size(yyjson_obj_get(placement, "spec")) / SELECTOR_STEP_SIZE;
    const struct tt_label_selector *selector =
        is_listed ? parse_selector(builder, tt_json_get(placement, "spec.selector")) : NULL;
    return selector != NULL &&
           tt_label_selector_imatch(selector, tt_json_get(object, "metadata.labels"));
}

/* Adds the sites that have a Delivery of a workload. */
static void add_sites(struct graph_builder *builder, struct graph_node *node,
                      const struct tt_placed *placed)
{
    const struct tt_view_list list = list_of(SITE, "sites", TT_STR(""));
    char name[TT_PLACED_NAME_SIZE];
    tt_delivery_name(node->id.ns, placed->plural, node->id.name, name);
    yyjson_val *sites = graph_list(builder, &list), *site;
    size_t i, n;
    yyjson_arr_foreach(sites, i, n, site)
    {
        if (!graph_step(builder)) {
            return;
        }
        struct tt_str site_name = tt_json_get_str(site, "metadata.name");
        TT_AUTO_FREE char *ns = tt_xasprintf(TT_SITE_NAMESPACE "%.*s", TT_STR_ARG(site_name));
        const struct tt_object_id id = {TT_STR(SITE), TT_STR("Delivery"), tt_str_c(ns),
                                        tt_str_c(name)};
        yyjson_val *delivery = graph_get(builder, &id);
        struct graph_node *to = delivery != NULL ? add_object(builder, site, GRAPH_RELATED) : NULL;
        struct graph_edge *edge = graph_link(builder, node, GRAPH_PLACED_AT, to);
        if (edge != NULL) {
            edge->delivery = delivery;
        }
    }
}

/* Adds the Placements that select a workload, and its sites. */
static void add_placements(struct graph_builder *builder, struct graph_node *node,
                           const struct tt_placed *placed)
{
    const struct tt_view_list list = list_of(SITE, "placements", node->id.ns);
    yyjson_val *placements = graph_list(builder, &list), *placement;
    bool is_placed = false;
    size_t i, n;
    yyjson_arr_foreach(placements, i, n, placement)
    {
        if (!graph_step(builder)) {
            return;
        }
        if (is_placed_by(builder, placement, node->object)) {
            graph_link(builder, add_object(builder, placement, GRAPH_RELATED), GRAPH_SELECTS, node);
            is_placed = true;
        }
    }
    if (is_placed) {
        add_sites(builder, node, placed);
    }
}

/* Adds the workloads of a Placement. Following their relations adds the edges. */
static void add_workloads(struct graph_builder *builder, struct graph_node *node)
{
    for (const struct tt_placed *kind = tt_placed; kind < tt_placed + TT_PLACED_COUNT; kind++) {
        const struct tt_view_list list = list_of(kind->api_version, kind->plural, node->id.ns);
        yyjson_val *items = kind->is_workload ? graph_list(builder, &list) : NULL, *item;
        size_t i, n;
        yyjson_arr_foreach(items, i, n, item)
        {
            if (graph_step(builder) && is_placed_by(builder, node->object, item)) {
                add_object(builder, item, GRAPH_RESOURCE);
            }
        }
    }
}

/* ---- machines ---- */

/* Adds what a Node or a Site hosts. */
static void add_hosted(struct graph_builder *builder, struct graph_node *node, bool is_site)
{
    TT_AUTO_FREE char *text = tt_xasprintf(
        "%s%.*s", is_site ? TT_SITE_NAMESPACE : "spec.nodeName=", TT_STR_ARG(node->id.name));
    struct tt_view_list list =
        is_site ? list_of(SITE, "deliveries", tt_str_c(text)) : list_of("v1", "pods", TT_STR(""));
    list.fields = is_site ? TT_STR("") : tt_str_c(text);
    list.mentions = is_site ? TT_STR("") : node->id.name;
    yyjson_val *items = graph_list(builder, &list), *item;
    size_t i, n;
    yyjson_arr_foreach(items, i, n, item)
    {
        graph_link(builder, add_object(builder, item, GRAPH_RELATED),
                   is_site ? GRAPH_PLACED_AT : GRAPH_RUNS_ON, node);
    }
}

/* Adds the Node that a Server runs, which has the Server's name. */
static void add_worker(struct graph_builder *builder, struct graph_node *server)
{
    const struct tt_object_id id = {TT_STR("v1"), TT_STR("Node"), TT_STR(""), server->id.name};
    yyjson_val *worker = graph_get(builder, &id);
    if (worker != NULL) {
        graph_link(builder, add_object(builder, worker, GRAPH_RELATED), GRAPH_RUNS_ON, server);
    }
}

static void add_builtin(struct graph_builder *builder, struct graph_node *node)
{
    struct tt_str kind = node->id.kind;
    const struct tt_placed *placed = tt_placed_kind(node->id.api_version, kind);
    if (tt_str_eq_c(kind, "Stack")) {
        graph_add_resources(builder, node);
    } else if (tt_str_eq_c(kind, "Placement")) {
        add_workloads(builder, node);
    } else if (tt_str_eq_c(kind, "Server")) {
        add_worker(builder, node);
    } else if (node->role == GRAPH_ROOT &&
               (tt_str_eq_c(kind, "Node") || tt_str_eq_c(kind, "Site"))) {
        add_hosted(builder, node, tt_str_eq_c(kind, "Site"));
    }
    if (placed != NULL && placed->is_workload) {
        add_placements(builder, node, placed);
    }
    for (const struct reference *row = references; row < references + COUNT(references); row++) {
        if (tt_str_eq_c(kind, row->kind)) {
            add_referenced(builder, node, row);
        }
    }
    for (const struct collection *row = selected; row < selected + COUNT(selected); row++) {
        if (tt_str_eq_c(kind, row->kind)) {
            add_selected(builder, node, row);
        }
    }
}

void graph_add_relations(struct graph_builder *builder, struct graph_node *node)
{
    const struct tt_kind *kind = tt_view_kind(builder->source->reader->kinds, &node->id);
    if (node->object == NULL || kind == NULL) {
        return;
    }
    bool is_custom = kind->defined_at != 0;
    if (!is_custom) {
        add_builtin(builder, node);
    }
    for (const struct collection *row = owned; row < owned + COUNT(owned); row++) {
        if (row->kind == NULL ? is_custom : !is_custom && tt_str_eq_c(kind->kind, row->kind)) {
            add_owned(builder, node, row);
        }
    }
}

/* Returns the first owner of an object or else its Stack. The name is empty if it has neither. */
static struct tt_object_id find_owner(const struct graph_node *node)
{
    yyjson_val *owner = yyjson_arr_get_first(tt_json_get(node->object, "metadata.ownerReferences"));
    struct tt_str mark = tt_stack_mark(node->object);
    const char *slash = memchr(mark.ptr, '/', mark.len);
    if (owner != NULL || slash == NULL) {
        return (struct tt_object_id){tt_json_get_str(owner, "apiVersion"),
                                     tt_json_get_str(owner, "kind"), node->id.ns,
                                     tt_json_get_str(owner, "name")};
    }
    struct tt_str ns = tt_str(mark.ptr, (size_t)(slash - mark.ptr));
    return (struct tt_object_id){TT_STR(INFRA), TT_STR("Stack"), ns, tt_str_skip(mark, ns.len + 1)};
}

void graph_add_owners(struct graph_builder *builder, struct graph_node *node)
{
    for (int depth = 0; depth < OWNER_DEPTH_MAX && node != NULL && node->object != NULL; depth++) {
        struct tt_object_id id = find_owner(node);
        struct graph_node *owner =
            id.name.len > 0 ? graph_add(builder, id, NULL, GRAPH_RELATED) : NULL;
        graph_link(builder, owner, GRAPH_OWNS, node);
        node = owner;
    }
}
