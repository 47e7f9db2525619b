/* A resource's state depends on the spec, the kinds, its own object and row, and the objects of its
 * dependencies. Generations track the spec and the kinds; other changes are read from the store's
 * history since the last pass. Resources with external references are never cached.
 *
 * Failure: if the history is compacted, or takes longer to read than a full check, all resources
 * are checked. */
#include "reconciler/infrastructure/stack/stack_memory.h"

enum {
    STACKS_MAX = 10000,
    CHANGES_PER_PART = 16, /* reading this many costs as much as one check */
};

struct stack_memory {
    uint64_t created;   /* create revision; detects a recreated Stack */
    int64_t generation; /* of the spec */
    uint64_t kinds;     /* generation of the kinds */
    bool is_back;       /* passed to nested Stacks; set by a parent too */
    uint64_t revision;  /* store revision for which it is valid */
    uint32_t count;
    bool is_settled[];  /* by resource index */
};

struct tt_map *stack_memories_new(void)
{
    return tt_map_new(STACKS_MAX, tt_free);
}

static bool is_about(const struct stack_memory *memory, const struct stack_pass *plan)
{
    return memory != NULL && memory->created == plan->view.item->create_revision &&
           memory->generation == plan->generation && memory->is_back == plan->is_back &&
           memory->kinds == tt_kinds_generation(plan->pass->kinds) &&
           memory->count == plan->graph.part_count;
}

/* Returns the resource whose object or inventory row has this key, or NULL. */
static const struct tt_part *part_at(const struct stack_pass *plan, struct tt_str rows,
                                     struct tt_str key)
{
    struct tt_object_ref ref;
    if (tt_key_parse(key, &ref)) {
        return tt_graph_part_of(&plan->graph, &ref);
    }
    return tt_str_starts(key, rows) ? tt_graph_part(&plan->graph, tt_str_skip(key, rows.len))
                                    : NULL;
}

/* Marks the resources written after `since`. Returns false if the history is unavailable or too
 * long. */
static bool find_touched(const struct stack_pass *plan, uint64_t since, bool *touched)
{
    struct tt_version *version = plan->pass->version;
    uint64_t now = tt_version_revision(version);
    struct tt_history_cursor cursor;
    struct tt_change change;
    TT_AUTO_BUF struct tt_buf rows;
    tt_buf_init(&rows, TT_OBJECT_KEY_SIZE_MAX);
    tt_inventory_prefix(&plan->id, &rows);
    if (since > now || now - since > (uint64_t)CHANGES_PER_PART * plan->graph.part_count ||
        tt_history_seek(version, since, &cursor, NULL) != TT_OK) {
        return false;
    }
    while (tt_history_next(version, &cursor, &change)) {
        struct tt_str key = change.item != NULL ? change.item->key : change.prev->key;
        const struct tt_part *part = part_at(plan, tt_buf_view(&rows), key);
        if (part != NULL) {
            touched[part - plan->graph.parts] = true;
        }
    }
    return true;
}

/* Invalidates the changed resources and their dependents. Returns false if the whole cache is
 * invalid. */
static bool refresh(struct stack_memory *memory, const struct stack_pass *plan)
{
    bool *touched = tt_arena_alloc(plan->pass->arena, memory->count + 1);
    if (touched == NULL) {
        return false;
    }
    memset(touched, 0, memory->count + 1);
    if (!find_touched(plan, memory->revision, touched)) {
        return false;
    }
    for (uint32_t i = 0; i < memory->count; i++) {
        const struct tt_part *part = &plan->graph.parts[i];
        bool is_touched = touched[i];
        for (uint32_t n = 0; n < part->need_count; n++) {
            is_touched |= touched[part->needs[n]];
        }
        memory->is_settled[i] &= !is_touched;
    }
    return true;
}

/* Creates an empty cache for the Stack. Returns NULL if the map is full. */
static struct stack_memory *begin(struct tt_map *memories, const struct stack_pass *plan)
{
    uint32_t count = plan->graph.part_count;
    struct stack_memory *memory = tt_xcalloc(1, sizeof *memory + count);
    memory->created = plan->view.item->create_revision;
    memory->generation = plan->generation;
    memory->kinds = tt_kinds_generation(plan->pass->kinds);
    memory->is_back = plan->is_back;
    memory->count = count;
    if (tt_map_set(memories, plan->key, memory, NULL) != TT_OK) {
        tt_free(memory);
        return NULL;
    }
    return memory;
}

void stack_recall(struct tt_map *memories, struct stack_pass *plan)
{
    struct stack_memory *memory = tt_map_get(memories, plan->key);
    if (plan->failure.len > 0) { /* `generation` does not identify a rollback's spec */
        (void)tt_map_remove(memories, plan->key); /* may be absent */
        return;
    }
    if (!is_about(memory, plan) || !refresh(memory, plan)) {
        memory = begin(memories, plan);
    }
    if (memory == NULL) {
        return;
    }
    memory->revision = tt_version_revision(plan->pass->version);
    plan->is_known = memory->is_settled;
}
