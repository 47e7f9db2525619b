/* A resource's change depends on its spec, the parameters, its own object and the objects that it
 * references. An object that has not been written since a revision is unchanged. Resources with
 * external references, and nested Stacks, are always checked. */
#include "model/stack/settled.h"

#include "base/json.h"

enum {
    CHANGED_MIN = 32,  /* checking fewer resources is cheaper than a write */
    CHANGED_SHARE = 8, /* a large Stack tolerates 1 in this many changed */
};

void tt_settled_id(const struct tt_stack_id *stack, struct tt_buf *id)
{
    tt_buf_printf(id, "%.*s.%.*s", TT_STR_ARG(stack->ns), TT_STR_ARG(stack->name));
}

/* Returns the settled revision, or 0 if there is no row for this Stack and generation. */
static uint64_t revision_of(struct tt_version *version, struct tt_arena *arena,
                            const struct tt_stack_id *id, const struct tt_item *item,
                            yyjson_val *root)
{
    TT_AUTO_BUF struct tt_buf key;
    yyjson_doc *doc = NULL;
    tt_buf_init(&key, TT_OBJECT_KEY_SIZE_MAX);
    tt_buf_c(&key, "t/" TT_SETTLED_TABLE "/");
    tt_settled_id(id, &key);
    const struct tt_item *row = tt_buf_ok(&key) ? tt_version_get(version, tt_buf_view(&key)) : NULL;
    if (row == NULL || tt_json_read(arena, row->value.bytes, &doc, NULL) != TT_OK) {
        return 0;
    }
    yyjson_val *recorded = yyjson_doc_get_root(doc);
    uint64_t revision = (uint64_t)tt_json_get_i64(recorded, "revision", 0);
    bool matches = (uint64_t)tt_json_get_i64(recorded, "created", 0) == item->create_revision &&
                   tt_json_get_i64(recorded, "generation", 0) ==
                       tt_json_get_i64(root, "metadata.generation", -1);
    return matches && revision < row->mod_revision ? revision : 0;
}

static bool has_changed(const struct tt_item *item, uint64_t since)
{
    return item == NULL || item->mod_revision > since;
}

bool tt_settled_renew(const struct tt_stack_world *world, const struct tt_item *item,
                      yyjson_val *root, struct tt_buf *json)
{
    const struct tt_graph *graph = world->graph;
    struct tt_json_writer w;
    uint32_t changed_count = 0;
    if (graph->resource_count < CHANGED_MIN) {
        return false;
    }
    uint64_t since = revision_of(world->version, world->arena, &world->stack, item, root);
    for (uint32_t i = 0; i < graph->resource_count; i++) {
        changed_count += has_changed(tt_world_item(world, &graph->resources[i].ref), since);
    }
    if (changed_count < CHANGED_MIN || changed_count < graph->resource_count / CHANGED_SHARE) {
        return false;
    }
    tt_json_begin(&w, json);
    tt_json_object(&w, NULL);
    tt_json_u64(&w, "created", item->create_revision);
    tt_json_i64(&w, "generation", tt_json_get_i64(root, "metadata.generation", 0));
    tt_json_u64(&w, "revision", tt_version_revision(world->version));
    tt_json_object_end(&w);
    return true;
}

/* Marks the resources that remain in a trimmed Stack as edited, except the one kept as a
 * placeholder. */
static void find_edits(struct tt_settled *settled, const struct tt_stack_change *change,
                       const struct tt_graph *graph)
{
    yyjson_mut_val *item;
    size_t i, n;
    TT_ASSERT(change->is_trimmed);
    settled->are_parameters_edited =
        !tt_json_equal(tt_json_mut_get(change->desired.root, "spec.parameters"),
                       tt_json_mut_get(change->old.root, "spec.parameters")) ||
        !tt_json_equal(tt_json_mut_get(change->desired.root, "spec.parameterDefinitions"),
                       tt_json_mut_get(change->old.root, "spec.parameterDefinitions"));
    yyjson_mut_arr_foreach(tt_json_mut_get(change->desired.root, "spec.resources"), i, n, item)
    {
        struct tt_str name = tt_json_mut_get_str(item, "name");
        const struct tt_stack_resource *resource = tt_graph_find(graph, name);
        if (resource != NULL) {
            settled->is_edited[resource - graph->resources] = !tt_str_eq(name, change->kept);
        }
    }
    for (uint32_t k = 0; k < graph->resource_count; k++) {
        settled->is_edited[k] |= graph->resources[k].is_computed;
    }
}

void tt_settled_init(struct tt_settled *settled, struct tt_version *version,
                     const struct tt_stack_change *change, const struct tt_graph *graph)
{
    const struct tt_stack_id id = {change->resource->ref.ns, change->resource->ref.name};
    bool is_usable = change->kind == TT_STACK_UNCHANGED ||
                     (change->kind == TT_STACK_UPDATE && change->is_trimmed);
    uint64_t revision = is_usable && change->item != NULL
                            ? revision_of(version, graph->arena, &id, change->item, change->stored)
                            : 0;
    size_t count = graph->resource_count;
    bool *flags = revision > 0 ? tt_arena_alloc(graph->arena, 2 * count * sizeof *flags) : NULL;
    *settled = (struct tt_settled){0};
    if (flags == NULL) {
        return;
    }
    memset(flags, 0, 2 * count * sizeof *flags);
    *settled =
        (struct tt_settled){.revision = revision, .is_edited = flags, .is_stable = flags + count};
    if (change->kind == TT_STACK_UPDATE) {
        find_edits(settled, change, graph);
    }
}

bool tt_settled_find(const struct tt_settled *settled, const struct tt_stack_world *world,
                     const struct tt_stack_resource *resource, struct tt_stack_change *ret_change)
{
    bool is_settled = settled->revision > 0 &&
                      !settled->is_edited[resource - world->graph->resources] &&
                      !(resource->has_parameters && settled->are_parameters_edited) &&
                      !resource->has_external_refs && !tt_kind_is_stack(resource->kind);
    for (uint32_t n = 0; is_settled && n < resource->need_count; n++) {
        is_settled = settled->is_stable[resource->needs[n]];
    }
    const struct tt_item *item = is_settled ? tt_world_item(world, &resource->ref) : NULL;
    if (has_changed(item, settled->revision)) {
        return false;
    }
    *ret_change =
        (struct tt_stack_change){.resource = resource, .kind = TT_STACK_UNCHANGED, .item = item};
    return true;
}

void tt_settled_record(struct tt_settled *settled, const struct tt_graph *graph,
                       const struct tt_stack_change *change)
{
    size_t at = (size_t)(change->resource - graph->resources);
    if (settled->revision > 0) {
        settled->is_stable[at] = change->kind == TT_STACK_UNCHANGED && !settled->is_edited[at] &&
                                 !has_changed(change->item, settled->revision) &&
                                 !tt_kind_is_stack(change->resource->kind);
    }
}
