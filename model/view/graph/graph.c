/* Follows relations breadth first, so that a graph that reaches a limit has the nearest objects. */
#include "model/view/graph/graph.h"

#include "base/elide.h"
#include "model/view/graph/builder.h"

enum { MESSAGE_SIZE = 512 };

static void write_text(struct tt_json_writer *w, const char *key, struct tt_str text)
{
    char elided[MESSAGE_SIZE];
    if (text.len > 0) {
        tt_json_str(w, key, tt_str(elided, tt_elide(text, elided, sizeof elided)));
    }
}

static void write_node(struct tt_json_writer *w, const struct graph_builder *builder,
                       const struct graph_node *node)
{
    static const char *const roles[] = {"related", "owned", "resource", "root"};
    tt_json_object(w, NULL);
    tt_json_str(w, "id", node->key);
    tt_view_write_id(w, builder->source->reader->kinds, &node->id);
    tt_json_c(w, "role", roles[node->role]);
    if (node->object != NULL || node->is_missing) {
        tt_json_bool(w, "exists", !node->is_missing);
    }
    if (node->has_state) {
        tt_json_c(w, "state", tt_view_state_name(node->state));
    }
    write_text(w, "message", node->message);
    write_text(w, "cause", node->cause);
    if (node->stack != NULL) {
        tt_json_object(w, "stack");
        tt_json_str(w, "id", node->stack->key);
        tt_json_str(w, "resource", node->resource);
        write_text(w, "template", node->template);
        write_text(w, "step", tt_json_get_str(node->status, "step"));
        write_text(w, "since", tt_json_get_str(node->status, "since"));
        tt_json_object_end(w);
    }
    tt_json_object_end(w);
}

static void write_edge(struct tt_json_writer *w, const struct graph_edge *edge)
{
    static const char *const types[] = {"needs", "owns", "selects", "runsOn", "placedAt"};
    tt_json_object(w, NULL);
    tt_json_str(w, "from", edge->from->key);
    tt_json_c(w, "type", types[edge->relation]);
    tt_json_str(w, "to", edge->to->key);
    if (edge->delivery != NULL) {
        char message[TT_MISSING_SIZE];
        enum tt_view_state state =
            tt_view_state_of(TT_STR("site.tutti.dev"), TT_STR("Delivery"), edge->delivery, message);
        tt_json_c(w, "state", tt_view_state_name(state));
        write_text(w, "message", tt_str_c(message));
    }
    tt_json_object_end(w);
}

static int compare_names(const void *a, const void *b)
{
    return tt_str_cmp(*(const struct tt_str *)a, *(const struct tt_str *)b);
}

/* Writes the resources that the caller may not read, sorted so that equal graphs are equal text. */
static void write_forbidden(struct tt_json_writer *w, const struct tt_map *forbidden)
{
    struct tt_str *names = tt_xcalloc(tt_map_count(forbidden) + 1, sizeof *names);
    size_t cursor = 0, count = 0;
    void *value;
    while (tt_map_next(forbidden, &cursor, &names[count], &value)) {
        count++;
    }
    qsort(names, count, sizeof *names, compare_names);
    tt_json_strs(w, "forbidden", names, count);
    tt_free(names);
}

static void write_document(const struct graph_builder *builder, struct tt_buf *out)
{
    struct tt_json_writer w;
    tt_json_begin(&w, out);
    tt_json_object(&w, NULL);
    tt_json_array(&w, "nodes");
    for (const struct graph_node *node = builder->first; node != NULL; node = node->next) {
        write_node(&w, builder, node);
    }
    tt_json_array_end(&w);
    tt_json_array(&w, "edges");
    for (const struct graph_edge *edge = builder->first_edge; edge != NULL; edge = edge->next) {
        write_edge(&w, edge);
    }
    tt_json_array_end(&w);
    write_forbidden(&w, builder->forbidden);
    tt_json_bool(&w, "truncated", builder->is_truncated);
    tt_json_object_end(&w);
}

int tt_view_graph_write(const struct tt_view_graph_source *source, yyjson_val *root,
                        struct tt_buf *out, struct tt_err *err)
{
    struct graph_builder builder;
    graph_builder_init(&builder, source);
    struct graph_node *first = graph_add(&builder, tt_view_id(root), root, GRAPH_ROOT);
    graph_add_owners(&builder, first);
    for (struct graph_node *node = first; node != NULL; node = node->next_queued) {
        graph_add_relations(&builder, node);
    }
    graph_find_causes(&builder);
    write_document(&builder, out);
    graph_builder_fini(&builder);
    return first != NULL ? TT_OK : TT_TOO_LARGE(err, "the graph");
}
