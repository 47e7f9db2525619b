/* Visits the inventory rows of each planned Stack, dependencies first, and gives each row a level
 * above those of its dependencies. A nested Stack counts as one dependency: its rows follow all
 * that it depends on, and its dependents follow all of its rows.
 *
 * Failure: an unreadable inventory fails the pass before anything is deleted. */
#include "reconciler/infrastructure/stack/stack_order.h"

#include "lib/json/build.h"
#include "reconciler/infrastructure/stack/stack_import.h"
#include "reconciler/infrastructure/stack/stack_nested.h"
#include "reconciler/infrastructure/stack/stack_replace.h"

#include <stdlib.h>

/* What a row passes on to its dependents. */
struct rank {
    uint32_t level;    /* greater than that of each dependency */
    bool is_torn_down; /* it or a dependency is deleted first */
};
struct node {
    struct tt_inventory_entry *entry;
    const struct tt_stack_resource *resource; /* NULL if the spec no longer lists its object */
    struct node *dependent;                   /* from which the search reached it, or NULL */
    struct rank rank;
    yyjson_arr_iter recorded; /* the dependencies that are left to visit */
    uint32_t listed_count;    /* visited dependencies of `resource` */
    bool has_missing_need;    /* a recorded dependency has no row, because it was renamed */
    bool is_reached;
};
/* The state that all Stacks share. */
struct ordering {
    struct stack_pass *stack;
    yyjson_mut_doc *doc;
    yyjson_mut_val *deletions;
    bool has_removed; /* a removed resource is among the deletions */
};
/* The search through one Stack's inventory. */
struct search {
    struct ordering *ordering;
    struct stack_plan *plan;
    struct node *nodes;        /* sorted by name */
    struct node **by_resource; /* by resource index; NULL without a row */
    size_t count;
    struct rank inputs, total;
    struct tt_map *retention; /* owned; tt_retention_index of the planned Stack; may be NULL */
};

static int order_stack(struct ordering *ordering, struct stack_plan *plan, struct rank *rank,
                       struct tt_err *err);

static void merge(struct rank *rank, const struct rank *need)
{
    rank->is_torn_down |= need->is_torn_down;
    rank->level = need->level >= rank->level ? need->level + 1 : rank->level;
}

static int add_deletion(struct search *search, const struct node *node, const struct tt_item *item,
                        struct tt_err *err)
{
    yyjson_mut_doc *doc = search->ordering->doc;
    yyjson_mut_val *deletion =
        TT_JSON_BUILD(doc, "{namespace: %, stack: %, resource: %, created: %, level: %}",
                      TT_IN(search->plan->id.ns), TT_IN(search->plan->id.name),
                      TT_IN(node->entry->name), TT_IN(yyjson_mut_uint(doc, item->create_revision)),
                      TT_IN(yyjson_mut_uint(doc, node->rank.level)));
    search->plan->is_held = true;
    return yyjson_mut_arr_append(search->ordering->deletions, deletion)
               ? TT_OK
               : TT_TOO_LARGE(err, "the stack");
}

/* Reports whether a removed resource is a managed one or a Stack, and pruning would delete it. */
static bool may_delete(const struct search *search, struct tt_inventory_entry *entry)
{
    const struct stack_pass *stack = search->ordering->stack;
    tt_retention_apply(stack->retention, entry);
    tt_retention_apply(search->retention, entry);
    return !entry->is_retained && !entry->is_protected &&
           !(stack->world.is_rollback && (entry->flags & TT_INVENTORY_ADOPTED)) &&
           (tt_str_eq_c(entry->ref.group, TT_MANAGED_GROUP) || stack_is_stack(&entry->ref));
}

/* Adds a removed resource to the deletions if it depends on a resource that is deleted first. */
static int order_removed(struct search *search, const struct node *node, struct tt_err *err)
{
    const struct tt_stack_world *world = &search->ordering->stack->world;
    const struct tt_item *item = NULL;
    yyjson_val *object = NULL;
    if (!node->rank.is_torn_down || !may_delete(search, node->entry)) {
        return TT_OK;
    }
    int r = tt_world_get(world, &node->entry->ref, &item, &object, err);
    if (r == TT_OK && item != NULL && tt_is_marked_by(object, &search->plan->id) &&
        !(world->is_rollback && stack_is_import(&node->entry->ref, object))) {
        search->ordering->has_removed = true;
        r = add_deletion(search, node, item, err);
    }
    tt_arena_reset(world->arena);
    return r;
}

/* Adds the deletions of a row whose rank includes all of its dependencies. */
static int order_node(struct search *search, struct node *node, struct tt_err *err)
{
    if (node->resource == NULL) {
        return order_removed(search, node, err);
    }
    size_t at = (size_t)(node->resource - search->plan->graph.resources);
    const struct stack_plan_item *item = &search->plan->items[at];
    node->rank.is_torn_down |= item->deleted != NULL;
    if (search->by_resource[at] != node) { /* another row has the same object */
        return TT_OK;
    }
    if (item->nested != NULL) {
        int r = order_stack(search->ordering, item->nested, &node->rank, err);
        search->plan->is_held |= item->nested->is_held;
        return r;
    }
    return item->deleted != NULL ? add_deletion(search, node, item->deleted, err) : TT_OK;
}

static int by_name(const void *name, const void *node)
{
    return tt_str_cmp(*(const struct tt_str *)name, ((const struct node *)node)->entry->name);
}

/* Returns the node's next dependency, or NULL. Uses the spec if the recorded ones are missing. */
static struct node *next_need(const struct search *search, struct node *node)
{
    struct node *need = NULL;
    for (yyjson_val *val; need == NULL && (val = yyjson_arr_iter_next(&node->recorded)) != NULL;) {
        struct tt_str name = tt_json_str_of(val);
        need = bsearch(&name, search->nodes, search->count, sizeof *search->nodes, by_name);
        node->has_missing_need |= need == NULL;
    }
    while (need == NULL && node->has_missing_need && node->resource != NULL &&
           node->listed_count < node->resource->need_count) {
        need = search->by_resource[node->resource->needs[node->listed_count++]];
    }
    return need;
}

/* Orders `node` and its dependencies depth first. Iterates, because a chain can be long. */
static int visit(struct search *search, struct node *node, struct tt_err *err)
{
    node->is_reached = true;
    while (node != NULL) {
        struct node *need = next_need(search, node);
        if (need == NULL) {
            int r = order_node(search, node, err);
            if (r != TT_OK) {
                return r;
            }
            merge(&search->total, &node->rank);
            if (node->dependent != NULL) {
                merge(&node->dependent->rank, &node->rank);
            }
            node = node->dependent;
        } else if (need->is_reached) {
            merge(&node->rank, &need->rank);
        } else {
            need->is_reached = true;
            need->dependent = node;
            node = need;
        }
    }
    return TT_OK;
}

static int read_nodes(struct search *search, struct tt_err *err)
{
    struct tt_pass *pass = search->ordering->stack->pass;
    const struct tt_graph *graph = &search->plan->graph;
    struct tt_inventory inventory = {0};
    int r = tt_inventory_read(pass->version, pass->arena, &search->plan->id, &inventory, err);
    if (r != TT_OK) {
        return r;
    }
    size_t index_size = (graph->resource_count + (size_t)1) * sizeof(struct node *);
    search->count = inventory.count;
    search->nodes = tt_arena_alloc(pass->arena, (inventory.count + 1) * sizeof *search->nodes);
    search->by_resource = tt_arena_alloc(pass->arena, index_size);
    if (search->nodes == NULL || search->by_resource == NULL) {
        return TT_TOO_LARGE(err, "the stack");
    }
    memset(search->by_resource, 0, index_size);
    for (size_t i = 0; i < inventory.count; i++) {
        struct tt_inventory_entry *entry = &inventory.items[i];
        const struct tt_stack_resource *resource = tt_graph_find_object(graph, &entry->ref);
        search->nodes[i] = (struct node){.entry = entry,
                                         .resource = resource,
                                         .rank = search->inputs,
                                         .recorded = yyjson_arr_iter_with(entry->needs)};
        if (resource != NULL && (search->by_resource[resource - graph->resources] == NULL ||
                                 tt_str_eq(resource->name, entry->name))) {
            search->by_resource[resource - graph->resources] = &search->nodes[i];
        }
    }
    return TT_OK;
}

/* Orders one Stack. *rank is that of its dependencies on entry, and includes its rows on return.
 * STACK_NESTING_MAX bounds the depth of the plans. */
static int order_stack(struct ordering *ordering, struct stack_plan *plan, struct rank *rank,
                       struct tt_err *err)
{
    struct search search = {.ordering = ordering, .plan = plan, .inputs = *rank, .total = *rank};
    search.retention = tt_retention_index(plan->root);
    int r = read_nodes(&search, err);
    for (size_t i = 0; r == TT_OK && i < search.count; i++) {
        r = search.nodes[i].is_reached ? TT_OK : visit(&search, &search.nodes[i], err);
    }
    tt_map_free(search.retention);
    *rank = search.total;
    return r;
}

static bool holds_nested(const struct stack_plan *plan)
{
    bool is_any = false;
    for (uint32_t i = 0; !is_any && i < plan->graph.resource_count; i++) {
        is_any = plan->items[i].nested != NULL && plan->items[i].nested->is_held;
    }
    return is_any;
}

int stack_order_deletions(struct stack_pass *stack, struct stack_plan *plan, yyjson_mut_doc *doc,
                          yyjson_mut_val *deletions, struct tt_err *err)
{
    struct ordering ordering = {.stack = stack, .doc = doc, .deletions = deletions};
    struct rank rank = {0};
    int r = plan->has_nested ? order_stack(&ordering, plan, &rank, err) : TT_OK;
    if (!ordering.has_removed && !holds_nested(plan)) {
        (void)yyjson_mut_arr_clear(deletions); /* it is an array */
    }
    return r;
}

int stack_hold_nested(struct stack_pass *stack, const struct stack_plan *plan, yyjson_mut_doc *doc,
                      bool *ret_written, struct tt_err *err)
{
    int r = TT_OK;
    for (uint32_t i = 0; r == TT_OK && i < plan->graph.resource_count; i++) {
        const struct stack_plan *nested = plan->items[i].nested;
        if (nested == NULL || !nested->is_held) {
            continue;
        }
        r = stack_hold_nested(stack, nested, doc, ret_written, err);
        if (r == TT_OK) {
            yyjson_mut_val *row = TT_JSON_BUILD(
                doc, "{held: %, rootSpec: %, decisions: %}", TT_IN(yyjson_mut_true(doc)),
                TT_IN(stack_spec_id(stack)), TT_IN(nested->decisions));
            r = stack_hold(stack, &nested->id, row, ret_written, err);
        }
    }
    return r;
}

static void involve_needs(const struct tt_graph *graph, struct stack_replacement *items)
{
    for (uint32_t i = graph->resource_count; i-- > 0;) {
        uint32_t at = graph->order[i];
        const struct tt_stack_resource *resource = &graph->resources[at];
        items[at].is_involved |=
            tt_kind_is_managed(resource->kind) || tt_kind_is_stack(resource->kind);
        for (uint32_t n = 0; n < resource->need_count; n++) {
            items[resource->needs[n]].is_involved |= items[at].is_involved;
        }
    }
}

void stack_find_involved(struct stack_pass *stack)
{
    const struct tt_graph *graph = &stack->graph;
    struct stack_replacement *items = stack->replacements->items;
    involve_needs(graph, items);
    for (uint32_t i = 0; i < graph->resource_count; i++) {
        uint32_t at = graph->order[i];
        const struct tt_stack_resource *resource = &graph->resources[at];
        for (uint32_t n = 0; n < resource->need_count; n++) {
            items[at].is_involved |= items[resource->needs[n]].is_involved;
        }
    }
    involve_needs(graph, items);
}

int stack_find_dependents(struct stack_pass *stack, struct tt_err *err)
{
    struct stack_replacement *items = stack->replacements->items;
    const struct tt_listed listed = {.graph = &stack->graph};
    struct tt_inventory removed = {0};
    bool is_any = false;
    for (uint32_t i = 0; i < stack->graph.resource_count; i++) {
        is_any |= items[i].is_due;
        if (items[i].is_due && stack->is_cached != NULL) {
            stack->is_cached[i] = false;
        }
    }
    int r = is_any ? tt_inventory_unlisted(stack->pass->version, stack->pass->arena, &stack->id,
                                           &listed, &removed, err)
                   : TT_OK;
    for (size_t i = 0; r == TT_OK && i < removed.count; i++) {
        bool is_managed = tt_str_eq_c(removed.items[i].ref.group, TT_MANAGED_GROUP) ||
                          stack_is_stack(&removed.items[i].ref);
        yyjson_val *name;
        size_t j, n;
        yyjson_arr_foreach(is_managed ? removed.items[i].needs : NULL, j, n, name)
        {
            const struct tt_stack_resource *need =
                tt_graph_find(&stack->graph, tt_json_str_of(name));
            if (need != NULL) {
                items[need - stack->graph.resources].has_dependents = true;
            }
        }
    }
    for (uint32_t i = stack->graph.resource_count; is_any && i-- > 0;) {
        uint32_t at = stack->graph.order[i];
        const struct tt_stack_resource *resource = &stack->graph.resources[at];
        for (uint32_t n = 0; n < resource->need_count; n++) {
            items[resource->needs[n]].has_dependents |=
                items[at].is_due || items[at].has_dependents;
        }
    }
    return r;
}
