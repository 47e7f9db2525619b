/* A resource's change depends on its spec, the parameters, its own object and the objects that it
 * references. An object that has not been written since a revision is unchanged. Resources with
 * external references, and nested Stacks, are always checked. */
#include "model/stack/settled.h"

#include "base/json.h"

enum {
    MOVED_MIN = 32,  /* checking fewer resources is cheaper than a write */
    MOVED_SHARE = 8, /* a large Stack tolerates 1 in this many changed */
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
    yyjson_val *said = yyjson_doc_get_root(doc);
    uint64_t revision = (uint64_t)tt_json_get_i64(said, "revision", 0);
    bool is_about =
        (uint64_t)tt_json_get_i64(said, "created", 0) == item->create_revision &&
        tt_json_get_i64(said, "generation", 0) == tt_json_get_i64(root, "metadata.generation", -1);
    return is_about && revision < row->mod_revision ? revision : 0;
}

static bool has_moved(const struct tt_item *item, uint64_t since)
{
    return item == NULL || item->mod_revision > since;
}

bool tt_settled_renew(const struct tt_stack_world *world, const struct tt_item *item,
                      yyjson_val *root, struct tt_buf *json)
{
    const struct tt_graph *graph = world->graph;
    struct tt_json_writer w;
    uint32_t moved_count = 0;
    if (graph->part_count < MOVED_MIN) {
        return false;
    }
    uint64_t since = revision_of(world->version, world->arena, &world->stack, item, root);
    for (uint32_t i = 0; i < graph->part_count; i++) {
        moved_count += has_moved(tt_world_item(world, &graph->parts[i].ref), since);
    }
    if (moved_count < MOVED_MIN || moved_count < graph->part_count / MOVED_SHARE) {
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
static void find_edits(struct tt_settled *settled, const struct tt_step *step,
                       const struct tt_graph *graph)
{
    yyjson_mut_val *resource;
    size_t i, n;
    TT_ASSERT(step->is_pared);
    settled->are_parameters_edited =
        !tt_json_equal(tt_json_mut_get(step->wanted.root, "spec.parameters"),
                       tt_json_mut_get(step->old.root, "spec.parameters"));
    yyjson_mut_arr_foreach(tt_json_mut_get(step->wanted.root, "spec.resources"), i, n, resource)
    {
        struct tt_str name = tt_json_mut_get_str(resource, "name");
        const struct tt_part *part = tt_graph_part(graph, name);
        TT_ASSERT(part != NULL);
        settled->is_edited[part - graph->parts] = !tt_str_eq(name, step->kept);
    }
}

void tt_settled_init(struct tt_settled *settled, struct tt_version *version,
                     const struct tt_step *step, const struct tt_graph *graph)
{
    const struct tt_stack_id id = {step->part->ref.ns, step->part->ref.name};
    bool is_told = step->kind == TT_STEP_NONE || (step->kind == TT_STEP_UPDATE && step->is_pared);
    uint64_t revision = is_told && step->item != NULL
                            ? revision_of(version, graph->arena, &id, step->item, step->stored)
                            : 0;
    size_t count = graph->part_count;
    bool *flags = revision > 0 ? tt_arena_alloc(graph->arena, 2 * count * sizeof *flags) : NULL;
    *settled = (struct tt_settled){0};
    if (flags == NULL) {
        return;
    }
    memset(flags, 0, 2 * count * sizeof *flags);
    *settled =
        (struct tt_settled){.revision = revision, .is_edited = flags, .is_quiet = flags + count};
    if (step->kind == TT_STEP_UPDATE) {
        find_edits(settled, step, graph);
    }
}

bool tt_settled_find(const struct tt_settled *settled, const struct tt_stack_world *world,
                     const struct tt_part *part, struct tt_step *ret_step)
{
    bool is_settled = settled->revision > 0 && !settled->is_edited[part - world->graph->parts] &&
                      !(part->has_parameters && settled->are_parameters_edited) &&
                      !part->refers_beside && !tt_kind_is_stack(part->kind);
    for (uint32_t n = 0; is_settled && n < part->need_count; n++) {
        is_settled = settled->is_quiet[part->needs[n]];
    }
    const struct tt_item *item = is_settled ? tt_world_item(world, &part->ref) : NULL;
    if (has_moved(item, settled->revision)) {
        return false;
    }
    *ret_step = (struct tt_step){.part = part, .kind = TT_STEP_NONE, .item = item};
    return true;
}

void tt_settled_see(struct tt_settled *settled, const struct tt_graph *graph,
                    const struct tt_step *step)
{
    size_t at = (size_t)(step->part - graph->parts);
    if (settled->revision > 0) {
        settled->is_quiet[at] = step->kind == TT_STEP_NONE && !settled->is_edited[at] &&
                                !has_moved(step->item, settled->revision) &&
                                !tt_kind_is_stack(step->part->kind);
    }
}
