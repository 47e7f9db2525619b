/* Each cached object has its own small arena, so its memory is reused for the next one. A single
 * arena would allocate fresh pages for thousands of objects. */
#include "model/stack/dependency_cache.h"

enum { CHUNK = 2 << 10, OBJECT_MAX = 64 << 20, HELD_MAX = 2 << 20 /* may be exceeded by one object */ };

struct tt_need {
    uint32_t waiting_count; /* dependent resources and outputs not planned yet */
    struct tt_arena *arena; /* owned; holds the stored object; NULL if not cached */
};

static int count_output(void *ctx, struct tt_str text, const struct tt_field_path *path)
{
    const struct tt_needed *needed = ctx;
    struct tt_reference reference;
    bool is_part = tt_reference_parse(text, &reference) && reference.kind == TT_REFERENCE_PART;
    const struct tt_part *part = is_part ? tt_graph_part(needed->graph, reference.name) : NULL;
    (void)path;
    if (part != NULL) {
        needed->needs[part - needed->graph->parts].waiting_count++;
    }
    return 0;
}

bool tt_needed_init(struct tt_needed *needed, const struct tt_graph *graph, yyjson_val *outputs,
                    struct tt_arena *arena)
{
    size_t count = graph->part_count;
    yyjson_val **planned = tt_arena_alloc(arena, count * sizeof(yyjson_val *));
    struct tt_need *needs = tt_arena_alloc(arena, count * sizeof *needs);
    if (planned == NULL || needs == NULL) {
        return false;
    }
    memset(planned, 0, count * sizeof(yyjson_val *));
    memset(needs, 0, count * sizeof *needs);
    for (size_t i = 0; i < count; i++) {
        for (uint32_t n = 0; n < graph->parts[i].need_count; n++) {
            needs[graph->parts[i].needs[n]].waiting_count++;
        }
    }
    *needed = (struct tt_needed){.graph = graph, .planned = planned, .needs = needs};
    const struct tt_reference_visit visit = {count_output, needed};
    TT_IGNORE(tt_references_each(NULL, outputs, NULL, &visit)); /* always returns 0 */
    return true;
}

void tt_needed_fini(struct tt_needed *needed)
{
    for (uint32_t i = 0; i < needed->graph->part_count; i++) {
        tt_arena_free(TT_TAKE(needed->needs[i].arena));
    }
}

bool tt_is_needed(const struct tt_needed *needed, const struct tt_part *part)
{
    return needed->needs[part - needed->graph->parts].waiting_count > 0;
}

struct tt_arena *tt_needed_arena(struct tt_needed *needed, const struct tt_part *part)
{
    struct tt_need *need = &needed->needs[part - needed->graph->parts];
    TT_ASSERT(need->arena == NULL);
    /* A nested Stack is not cached, because references see its planned outputs. */
    if (need->waiting_count > 0 && needed->size < HELD_MAX && !tt_kind_is_stack(part->kind)) {
        need->arena = tt_arena_new(CHUNK, OBJECT_MAX);
    }
    return need->arena;
}

void tt_needed_done(struct tt_needed *needed, const struct tt_part *part, yyjson_val *stays)
{
    struct tt_need *own = &needed->needs[part - needed->graph->parts];
    if (own->arena != NULL && stays != NULL) {
        needed->planned[part - needed->graph->parts] = stays;
        needed->size += tt_arena_used(own->arena);
    } else {
        tt_arena_free(TT_TAKE(own->arena));
    }
    for (uint32_t n = 0; n < part->need_count; n++) {
        struct tt_need *need = &needed->needs[part->needs[n]];
        TT_ASSERT(need->waiting_count > 0);
        if (--need->waiting_count == 0 && need->arena != NULL) {
            needed->planned[part->needs[n]] = NULL;
            needed->size -= tt_arena_used(need->arena);
            tt_arena_free(TT_TAKE(need->arena));
        }
    }
}
