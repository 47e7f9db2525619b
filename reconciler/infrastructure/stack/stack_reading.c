#include "reconciler/infrastructure/stack/stack_reading.h"

#include "model/object/renames.h"

enum { CHUNK_SIZE = 1 << 20 };

/* Reports whether the cache holds this exact item, parsed with these kinds. */
static bool holds(const struct stack_reading *reading, const struct tt_item *item,
                  const struct tt_kinds *kinds)
{
    return item != NULL && reading->item == item && reading->kinds == kinds;
}

int stack_reading_get(const struct stack_reading *reading, struct stack_pass *plan,
                      const struct tt_object_ref *ref, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf key;
    tt_buf_init(&key, TT_OBJECT_KEY_SIZE_MAX);
    int r = tt_key_object(&key, ref, err);
    const struct tt_item *item =
        r == TT_OK ? tt_version_get(plan->pass->version, tt_buf_view(&key)) : NULL;
    if (!holds(reading, item, plan->pass->kinds)) {
        return r == TT_OK ? tt_pass_get(plan->pass, ref, &plan->view, err) : r;
    }
    plan->view = (struct tt_view){.item = item, .root = reading->root};
    bool is_object = tt_key_parse(item->key, &plan->view.ref);
    TT_ASSERT(is_object);
    plan->graph = reading->graph;
    return TT_OK;
}

void stack_reading_drop(struct stack_reading *reading)
{
    tt_arena_free(reading->arena);
    tt_kinds_unref(reading->kinds);
    tt_item_unref(reading->item);
    *reading = (struct stack_reading){0};
}

/* Parses the Stack again, into memory that outlives the pass. */
static int read_again(struct stack_reading *reading, const struct stack_pass *plan)
{
    struct tt_issues issues;
    struct tt_str text;
    yyjson_doc *doc = NULL;
    char *key = tt_arena_strndup(reading->arena, plan->key.ptr, plan->key.len);
    if (key == NULL || !tt_item_json(plan->pass->seal, reading->item, reading->arena, &text)) {
        return TT_ETOOLARGE;
    }
    int r = tt_renames_read(reading->arena, text, &doc, NULL);
    if (r != TT_OK) {
        return r;
    }
    reading->root = yyjson_doc_get_root(doc);
    reading->key = tt_str(key, plan->key.len);
    const struct tt_graph_source source = {.arena = reading->arena,
                                           .kinds = reading->kinds,
                                           .ns = tt_str_head(reading->key, plan->id.ns.len),
                                           .spec = yyjson_obj_get(reading->root, "spec")};
    tt_issues_init(&issues, reading->arena);
    return tt_graph_read(&source, &issues, &reading->graph, NULL);
}

static void keep(struct stack_reading *reading, const struct stack_pass *plan)
{
    stack_reading_drop(reading);
    reading->item = tt_item_ref(plan->view.item);
    reading->kinds = tt_kinds_ref(plan->pass->kinds);
    reading->arena = tt_arena_new(CHUNK_SIZE, TT_PASS_ARENA_MAX);
    tt_arena_hold_secret(reading->arena);
    if (read_again(reading, plan) != TT_OK) {
        stack_reading_drop(reading);
    }
}

void stack_reading_end(struct stack_reading *reading, const struct stack_pass *plan,
                       bool is_cut_short)
{
    /* During deletion or rollback, the pass's graph is not that of the Stack's spec. */
    bool is_worth_it = is_cut_short && plan->graph.part_count > 0 && plan->failure.len == 0;
    if (is_worth_it && !holds(reading, plan->view.item, plan->pass->kinds)) {
        keep(reading, plan);
    } else if (!is_worth_it && tt_str_eq(reading->key, plan->key)) {
        stack_reading_drop(reading);
    }
}
