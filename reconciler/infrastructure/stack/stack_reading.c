#include "reconciler/infrastructure/stack/stack_reading.h"

#include "model/object/renames.h"

enum { CHUNK_SIZE = 1 << 20 };

/* Reports whether the cache holds this exact item, parsed with these kinds. */
static bool holds(const struct stack_parsed *parsed, const struct tt_item *item,
                  const struct tt_kinds *kinds)
{
    return item != NULL && parsed->item == item && parsed->kinds == kinds;
}

int stack_parsed_get(const struct stack_parsed *parsed, struct stack_pass *stack,
                     const struct tt_object_ref *ref, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf key;
    tt_buf_init(&key, TT_OBJECT_KEY_SIZE_MAX);
    int r = tt_key_object(&key, ref, err);
    const struct tt_item *item =
        r == TT_OK ? tt_version_get(stack->pass->version, tt_buf_view(&key)) : NULL;
    if (!holds(parsed, item, stack->pass->kinds)) {
        return r == TT_OK ? tt_pass_get(stack->pass, ref, &stack->view, err) : r;
    }
    stack->view = (struct tt_view){.item = item, .root = parsed->root};
    bool is_object = tt_key_parse(item->key, &stack->view.ref);
    TT_ASSERT(is_object);
    stack->graph = parsed->graph;
    return TT_OK;
}

void stack_parsed_drop(struct stack_parsed *parsed)
{
    tt_arena_free(parsed->arena);
    tt_kinds_unref(parsed->kinds);
    tt_item_unref(parsed->item);
    *parsed = (struct stack_parsed){0};
}

/* Parses the Stack again, into memory that outlives the pass. */
static int read_again(struct stack_parsed *parsed, const struct stack_pass *stack)
{
    struct tt_issues issues;
    struct tt_str text;
    yyjson_doc *doc = NULL;
    char *key = tt_arena_strndup(parsed->arena, stack->key.ptr, stack->key.len);
    if (key == NULL || !tt_item_json(stack->pass->seal, parsed->item, parsed->arena, &text)) {
        return TT_ETOOLARGE;
    }
    int r = tt_renames_read(parsed->arena, text, &doc, NULL);
    if (r != TT_OK) {
        return r;
    }
    parsed->root = yyjson_doc_get_root(doc);
    parsed->key = tt_str(key, stack->key.len);
    const struct tt_graph_source source = {.arena = parsed->arena,
                                           .kinds = parsed->kinds,
                                           .ns = tt_str_head(parsed->key, stack->id.ns.len),
                                           .spec = yyjson_obj_get(parsed->root, "spec")};
    tt_issues_init(&issues, parsed->arena);
    return tt_graph_read(&source, &issues, &parsed->graph, NULL);
}

static void keep(struct stack_parsed *parsed, const struct stack_pass *stack)
{
    stack_parsed_drop(parsed);
    parsed->item = tt_item_ref(stack->view.item);
    parsed->kinds = tt_kinds_ref(stack->pass->kinds);
    parsed->arena = tt_arena_new(CHUNK_SIZE, TT_PASS_ARENA_MAX);
    tt_arena_hold_secret(parsed->arena);
    if (read_again(parsed, stack) != TT_OK) {
        stack_parsed_drop(parsed);
    }
}

void stack_parsed_end(struct stack_parsed *parsed, const struct stack_pass *stack,
                      bool is_cut_short)
{
    /* During deletion or rollback, the pass's graph is not that of the Stack's spec. */
    bool should_cache = is_cut_short && stack->graph.resource_count > 0 && stack->failure.len == 0;
    if (should_cache && !holds(parsed, stack->view.item, stack->pass->kinds)) {
        keep(parsed, stack);
    } else if (!should_cache && tt_str_eq(parsed->key, stack->key)) {
        stack_parsed_drop(parsed);
    }
}
