/* The resources and their dependencies come from the Stack's spec, and their steps from its status.
 * A user who may read only the Stack therefore sees all of them. If the spec cannot be expanded,
 * the resources that the status lists are shown without dependencies. */
#include "model/stack/inventory.h"
#include "model/view/graph/builder.h"

/* A Stack's status lists at most this many resources. */
enum { LISTED_MAX = 256 };

/* Combines the state of a resource's object with the resource's step. */
static void apply_step(struct graph_node *node, struct tt_str step)
{
    bool is_observed = node->object != NULL, is_ready = tt_str_eq_c(step, "Ready");
    bool is_active = is_observed && node->state != TT_VIEW_READY;
    enum tt_view_state state = tt_str_eq_c(step, "Failed")    ? TT_VIEW_FAILED
                               : tt_str_eq_c(step, "Drifted") ? TT_VIEW_WARNING
                               : tt_str_eq_c(step, "Waiting") ? TT_VIEW_WAITING
                               : is_active                    ? node->state
                               : is_ready                     ? TT_VIEW_READY
                                                              : TT_VIEW_PROGRESSING;
    struct tt_str message = tt_json_get_str(node->status, "message");
    if (message.len > 0 || !is_observed) {
        node->message = message;
    }
    node->state = state;
    node->has_state = true;
}

/* Sets the state of a resource that the status omits, as that of a large Stack does. */
static void apply_unlisted(struct graph_node *node)
{
    yyjson_val *stack = node->stack->object, *listed = tt_json_get(stack, "status.resources");
    bool is_current = tt_json_get_i64(stack, "status.observedGeneration", 0) ==
                          tt_json_get_i64(stack, "metadata.generation", 0) &&
                      tt_json_get(stack, "status.failure") == NULL;
    if (node->stack->state == TT_VIEW_READY ||
        (is_current && listed != NULL && !node->is_missing &&
         yyjson_arr_size(listed) < LISTED_MAX && node->stack->state != TT_VIEW_WAITING)) {
        apply_step(node, TT_STR("Ready"));
    } else if (node->is_missing) {
        node->state = TT_VIEW_WAITING;
        node->message = TT_STR("has not been created");
    }
}

static struct graph_node *add_resource(struct graph_builder *builder, struct graph_node *stack,
                                       struct tt_object_id id, struct tt_str name,
                                       yyjson_val *status)
{
    struct graph_node *node = graph_add(builder, id, NULL, GRAPH_RESOURCE);
    if (node == NULL || node->stack != NULL || node->role == GRAPH_ROOT) {
        return node;
    }
    stack->has_resources = true;
    node->stack = stack;
    node->resource = name;
    node->status = status;
    if (status != NULL) {
        apply_step(node, tt_json_get_str(status, "step"));
    } else {
        apply_unlisted(node);
    }
    return node;
}

static bool read_spec(struct graph_builder *builder, struct graph_node *stack,
                      struct tt_graph *ret_graph)
{
    const struct tt_view_graph_source *view = builder->source;
    const struct tt_graph_source source = {.arena = view->arena,
                                           .kinds = view->reader->kinds,
                                           .ns = stack->id.ns,
                                           .spec = yyjson_obj_get(stack->object, "spec"),
                                           .work = &builder->stack_work};
    const struct tt_stack_id id = {stack->id.ns, stack->id.name};
    struct tt_issues issues;
    struct tt_err err;
    tt_err_init(&err);
    tt_issues_init(&issues, view->arena);
    return tt_graph_read(&source, &issues, ret_graph, &err) == TT_OK &&
           (view->version == NULL ||
            tt_inventory_bind(view->version, view->arena, &id, ret_graph, &err) == TT_OK);
}

/* Adds the resources of the spec in the order of their creation, and removes them from `listed`. */
static void add_specified(struct graph_builder *builder, struct graph_node *stack,
                          const struct tt_graph *graph, struct tt_map *listed)
{
    struct graph_node **nodes = tt_xcalloc(graph->resource_count + 1, sizeof *nodes);
    for (uint32_t i = 0; i < graph->resource_count; i++) {
        const struct tt_stack_resource *resource = &graph->resources[graph->order[i]];
        const struct tt_object_id id = {resource->kind->api_version, resource->kind->kind,
                                        resource->ref.ns, resource->ref.name};
        struct graph_node *node =
            add_resource(builder, stack, id, resource->name, tt_map_get(listed, resource->name));
        tt_map_remove(listed, resource->name);
        nodes[graph->order[i]] = node;
        if (node != NULL && resource->each != NULL) {
            node->template = tt_json_get_str(resource->entry, "name");
        }
        for (uint32_t need = 0; need < resource->need_count && graph_step(builder); need++) {
            graph_link(builder, node, GRAPH_NEEDS, nodes[resource->needs[need]]);
        }
    }
    tt_free(nodes);
}

/* Adds a resource that only the status lists, such as one that is being deleted. */
static void add_listed(struct graph_builder *builder, struct graph_node *stack, yyjson_val *status)
{
    struct tt_object_id id = {.kind = tt_json_get_str(status, "kind"),
                              .ns = stack->id.ns,
                              .name = tt_json_get_str(status, "object")};
    const char *slash = id.name.len > 0 ? memchr(id.name.ptr, '/', id.name.len) : NULL;
    if (slash != NULL) {
        id.ns = tt_str(id.name.ptr, (size_t)(slash - id.name.ptr));
        id.name = tt_str_skip(id.name, id.ns.len + 1);
    }
    if (id.kind.len > 0 && id.name.len > 0) {
        add_resource(builder, stack, id, tt_json_get_str(status, "name"), status);
    }
}

void graph_add_resources(struct graph_builder *builder, struct graph_node *stack)
{
    struct tt_map *listed = tt_map_new(LISTED_MAX, NULL);
    yyjson_val *statuses = tt_json_get(stack->object, "status.resources"), *status;
    struct tt_graph graph;
    size_t i, n;
    yyjson_arr_foreach(statuses, i, n, status)
    {
        builder->is_truncated |=
            tt_map_set(listed, tt_json_get_str(status, "name"), status, NULL) != TT_OK;
    }
    if (graph_step(builder) && read_spec(builder, stack, &graph)) {
        add_specified(builder, stack, &graph, listed);
    } else {
        builder->is_truncated = true;
    }
    yyjson_arr_foreach(statuses, i, n, status)
    {
        if (tt_map_get(listed, tt_json_get_str(status, "name")) != NULL) {
            add_listed(builder, stack, status);
        }
    }
    tt_map_free(listed);
}
