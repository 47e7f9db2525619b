/* A problem of an owned object, such as a Pod that cannot be scheduled, is attributed to the Stack
 * resource or root object above it, which is the node that a user looks at. */
#include "model/view/graph/builder.h"
#include "model/view/why/why.h"

enum { EXPLAINED_MAX = 8, WHY_SIZE_MAX = 256 << 10 };

/* Reports whether the node's message explains something that will not pass by itself. */
static bool is_stuck(const struct graph_node *node)
{
    bool is_idle = node->state == TT_VIEW_WAITING && node->role == GRAPH_OWNED &&
                   !tt_str_eq_c(node->id.kind, "ReplicaSet");
    return node->has_state && node->message.len > 0 && (node->state >= TT_VIEW_WARNING || is_idle);
}

/* Replaces the cause with the end of the object's chain of causes, which is more specific. */
static void explain(struct graph_builder *builder, struct graph_node *node)
{
    const struct tt_view_graph_source *source = builder->source;
    TT_AUTO_BUF struct tt_buf text;
    yyjson_doc *doc = NULL;
    struct tt_err err;
    tt_err_init(&err);
    tt_buf_init(&text, WHY_SIZE_MAX);
    if (tt_why_write(source->reader, &node->id, false, &text, &err) != TT_OK ||
        tt_json_read(source->arena, tt_buf_view(&text), &doc, &err) != TT_OK) {
        return;
    }
    yyjson_val *why = yyjson_doc_get_root(doc), *chain = yyjson_obj_get(why, "chain");
    yyjson_val *last = yyjson_arr_get_last(chain);
    struct tt_str kind = yyjson_arr_size(chain) > 1 ? tt_json_get_str(last, "kind") : TT_STR("");
    struct tt_str message = tt_json_get_str(last, "message");
    bool is_predicate =
        tt_str_starts(message, TT_STR("is ")) || tt_str_starts(message, TT_STR("has "));
    const char *separator = is_predicate ? " " : ": ";
    const char *cause = tt_arena_printf(source->arena, "%.*s%s%.*s", TT_STR_ARG(kind),
                                        kind.len > 0 ? separator : "", TT_STR_ARG(message));
    if (cause != NULL && yyjson_is_true(yyjson_obj_get(why, "blocked"))) {
        node->cause = tt_str_c(cause);
    }
}

static void explain_first(struct graph_builder *builder)
{
    size_t count = 0;
    for (struct graph_node *node = builder->first; node != NULL; node = node->next) {
        if (node->cause.len > 0 && node->object != NULL && count++ < EXPLAINED_MAX) {
            explain(builder, node);
        }
    }
}

void graph_find_causes(struct graph_builder *builder)
{
    for (struct graph_node *node = builder->first; node != NULL; node = node->next) {
        bool is_subject = node->role != GRAPH_OWNED;
        node->subject = is_subject ? node : NULL;
        /* A Stack's message only repeats that of one of its resources. */
        if (is_subject && is_stuck(node) && !node->has_resources) {
            node->cause = node->message;
        }
    }
    /* Edges are in breadth-first order, so the deepest problem is assigned last. */
    for (const struct graph_edge *edge = builder->first_edge; edge != NULL; edge = edge->next) {
        if (edge->relation == GRAPH_OWNS && edge->to->subject == NULL) {
            struct graph_node *subject = edge->from->subject;
            edge->to->subject = subject;
            if (subject != NULL && subject->state != TT_VIEW_READY && is_stuck(edge->to)) {
                subject->cause = edge->to->message;
            }
        }
    }
    explain_first(builder);
}
