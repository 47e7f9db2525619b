/* A row lists the nodes above it: those that it needs, and those that own, select, run on or are
 * placed at it. Rows are written after the rows above them, as the renderer requires. */
#include "ctl/stack/graph_rows.h"

#include "base/json.h"
#include "base/map.h"

struct arrow {
    struct row *upper;
    struct arrow *next;
};
struct row {
    yyjson_val *node;
    char *label;                  /* owned */
    struct arrow *above, *unseen; /* the rows above it; those that remain to be visited */
    struct row *caller;           /* the row whose visit led here */
    bool is_visited;
};

static char *label_of(yyjson_val *node, struct tt_str ns, bool is_all)
{
    if (!is_all) {
        return tt_xasprintf("%.*s", TT_STR_ARG(tt_json_get_str(node, "stack.resource")));
    }
    struct tt_str own = tt_json_get_str(node, "namespace");
    bool is_local = own.len == 0 || tt_str_eq(own, ns);
    return tt_xasprintf("%.*s/%.*s%s%.*s", TT_STR_ARG(tt_json_get_str(node, "resource")),
                        TT_STR_ARG(is_local ? TT_STR("") : own), is_local ? "" : "/",
                        TT_STR_ARG(tt_json_get_str(node, "name")));
}

static void write_row(struct tt_json_writer *w, const struct row *row, bool is_all)
{
    struct tt_str stack = tt_json_get_str(row->node, "stack.id");
    tt_json_object(w, NULL);
    tt_json_c(w, "resource", row->label);
    tt_json_str(w, "kind", tt_json_get_str(row->node, "kind"));
    if (!is_all) {
        tt_json_str(w, "stack", stack);
        tt_json_str(w, "name", tt_json_get_str(row->node, "name"));
    }
    tt_json_str(w, "mark", tt_json_get_str(row->node, "state"));
    tt_json_array(w, "needs");
    for (const struct arrow *arrow = row->above; arrow != NULL; arrow = arrow->next) {
        tt_json_c(w, NULL, arrow->upper->label);
    }
    tt_json_array_end(w);
    tt_json_object_end(w);
}

/* Writes a row after those above it that have not been written, by a depth-first search. */
static void write_in_order(struct tt_json_writer *w, struct row *row, bool is_all)
{
    row->is_visited = true;
    while (row != NULL) {
        if (row->unseen == NULL) {
            write_row(w, row, is_all);
            row = row->caller;
            continue;
        }
        struct row *upper = row->unseen->upper;
        row->unseen = row->unseen->next;
        if (!upper->is_visited) {
            upper->is_visited = true;
            upper->caller = row;
            row = upper;
        }
    }
}

/* Links the rows and returns the array of arrows, which the caller frees. */
static struct arrow *link_rows(yyjson_val *edges, const struct tt_map *by_id, bool is_all)
{
    struct arrow *arrows = tt_xcalloc(yyjson_arr_size(edges) + 1, sizeof *arrows);
    yyjson_val *edge;
    size_t i, n;
    yyjson_arr_foreach(edges, i, n, edge)
    {
        bool is_need = tt_str_eq_c(tt_json_get_str(edge, "type"), "needs");
        struct row *upper = tt_map_get(by_id, tt_json_get_str(edge, is_need ? "to" : "from"));
        struct row *lower = tt_map_get(by_id, tt_json_get_str(edge, is_need ? "from" : "to"));
        if (upper == NULL || lower == NULL) {
            continue;
        }
        if (is_all || (is_need && yyjson_equals(tt_json_get(upper->node, "stack.id"),
                                                tt_json_get(lower->node, "stack.id")))) {
            arrows[i] = (struct arrow){upper, lower->above};
            lower->above = lower->unseen = &arrows[i];
        }
    }
    return arrows;
}

void graph_rows_write(yyjson_val *graph, bool is_all, struct tt_buf *out)
{
    yyjson_val *nodes = yyjson_obj_get(graph, "nodes"), *node;
    struct tt_str ns = tt_json_get_str(yyjson_arr_get_first(nodes), "namespace");
    struct row *rows = tt_xcalloc(yyjson_arr_size(nodes) + 1, sizeof *rows);
    struct tt_map *by_id = tt_map_new(yyjson_arr_size(nodes) + 1, NULL);
    struct tt_json_writer w;
    size_t i, n, count = 0;
    yyjson_arr_foreach(nodes, i, n, node)
    {
        if ((is_all || yyjson_obj_get(node, "stack") != NULL) &&
            tt_map_set(by_id, tt_json_get_str(node, "id"), &rows[count], NULL) == TT_OK) {
            rows[count++] = (struct row){.node = node, .label = label_of(node, ns, is_all)};
        }
    }
    struct arrow *arrows = link_rows(yyjson_obj_get(graph, "edges"), by_id, is_all);
    tt_json_begin(&w, out);
    tt_json_array(&w, NULL);
    for (i = 0; i < count; i++) {
        if (!rows[i].is_visited) {
            write_in_order(&w, &rows[i], is_all);
        }
    }
    tt_json_array_end(&w);
    for (i = 0; i < count; i++) {
        tt_free(rows[i].label);
    }
    tt_free(arrows);
    tt_free(rows);
    tt_map_free(by_id);
}
