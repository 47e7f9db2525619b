/* The SVG layout places a node one row below the lowest of its dependencies that precede it in the
 * input. Back edges are drawn, but do not affect the layout. */
#include "ctl/common/graph.h"

#include "ctl/common/output.h"
#include "ctl/common/table.h"
#include "lib/json/json.h"

enum {
    TEXT_SIZE_MAX = 64 << 20,
    NODES_MAX = 10000,
    BOX_WIDTH = 200,
    BOX_HEIGHT = 44,
    GAP_X = 24,
    GAP_Y = 48,
};

struct node {
    yyjson_val *change; /* borrowed; the node's JSON object */
    unsigned row;       /* 0 for a node without dependencies */
    unsigned column;    /* position within the row */
};
struct graph {
    const struct ctl_graph_headers *headers; /* borrowed */
    struct node *nodes;                      /* owned; dependencies first, as in a plan */
    size_t count;
    unsigned columns, rows; /* size of the layout */
};

static struct tt_str text_of(const struct node *node, const char *name)
{
    return tt_json_get_str(node->change, name);
}

static bool is_named(const struct node *node, const struct node *like, struct tt_str resource)
{
    return tt_str_eq(text_of(node, "resource"), resource) &&
           tt_str_eq(text_of(node, "stack"), text_of(like, "stack"));
}

/* Returns the node named `resource` in the same stack as `from`, or NULL. */
static const struct node *find(const struct graph *graph, const struct node *from,
                               struct tt_str resource)
{
    for (size_t i = 0; i < graph->count; i++) {
        if (is_named(&graph->nodes[i], from, resource)) {
            return &graph->nodes[i];
        }
    }
    return NULL;
}

static void place(struct graph *graph, struct node *node)
{
    yyjson_val *need;
    size_t i, n;
    yyjson_arr_foreach(yyjson_obj_get(node->change, "needs"), i, n, need)
    {
        const struct node *needed = find(graph, node, tt_json_str_of(need));
        if (needed != NULL && needed->row >= node->row) {
            node->row = needed->row + 1;
        }
    }
    for (size_t at = 0; at < graph->count; at++) {
        node->column += graph->nodes[at].row == node->row;
    }
    graph->rows = node->row >= graph->rows ? node->row + 1 : graph->rows;
    graph->columns = node->column >= graph->columns ? node->column + 1 : graph->columns;
}

static int read_graph(yyjson_val *changes, struct graph *ret, struct tt_err *err)
{
    yyjson_val *change;
    size_t i, n;
    if (yyjson_arr_size(changes) > NODES_MAX) {
        return TT_FAIL(err, TT_ETOOLARGE, "the graph has more than %d nodes", NODES_MAX);
    }
    ret->nodes = tt_xcalloc(yyjson_arr_size(changes) + 1, sizeof *ret->nodes);
    yyjson_arr_foreach(changes, i, n, change)
    {
        struct node node = {.change = change};
        if (text_of(&node, "resource").len > 0 && yyjson_obj_get(change, "needs") != NULL) {
            place(ret, &node);
            ret->nodes[ret->count++] = node;
        }
    }
    return TT_OK;
}

/* Returns the fill colour for the node's status. */
static const char *colour_of(const struct node *node)
{
    static const char *const colours[][2] = {{"ready", "#d9f2dd"},   {"progressing", "#dbe9fc"},
                                             {"warning", "#fff0c2"}, {"done", "#d9f2dd"},
                                             {"running", "#fff0c2"}, {"failed", "#f9d6d5"},
                                             {"caught", "#fbd9b0"}};
    struct tt_str mark = text_of(node, "mark");
    for (size_t i = 0; i < sizeof colours / sizeof colours[0]; i++) {
        if (tt_str_eq_c(mark, colours[i][0])) {
            return colours[i][1];
        }
    }
    return "#f4f6f8";
}

/* ---- text ---- */

static void write_table(const struct graph *graph, struct tt_buf *text)
{
    const struct ctl_graph_headers *headers = graph->headers;
    TT_AUTO(ctl_table) table = ctl_table_new(headers->mark != NULL ? 4 : 3);
    ctl_table_c(table, headers->node);
    ctl_table_c(table, headers->kind);
    ctl_table_c(table, headers->needs);
    if (headers->mark != NULL) {
        ctl_table_c(table, headers->mark);
    }
    for (size_t i = 0; i < graph->count; i++) {
        const struct node *node = &graph->nodes[i];
        TT_AUTO_BUF struct tt_buf cell;
        yyjson_val *need;
        size_t at, n;
        tt_buf_init(&cell, TEXT_SIZE_MAX);
        ctl_table_cell(table, text_of(node, "resource"));
        struct tt_str name = text_of(node, "name"), mark = text_of(node, "mark");
        tt_buf_printf(&cell, "%.*s%s%.*s", TT_STR_ARG(text_of(node, "kind")),
                      name.len > 0 ? "/" : "", TT_STR_ARG(name));
        ctl_table_cell(table, tt_buf_view(&cell));
        tt_buf_reset(&cell);
        yyjson_arr_foreach(yyjson_obj_get(node->change, "needs"), at, n, need)
        {
            tt_buf_printf(&cell, "%s%.*s", at > 0 ? ", " : "", TT_STR_ARG(tt_json_str_of(need)));
        }
        ctl_table_cell(table, cell.len > 0 ? tt_buf_view(&cell) : TT_STR("-"));
        if (headers->mark != NULL) {
            ctl_table_cell(table, mark.len > 0 ? mark : TT_STR("-"));
        }
    }
    ctl_table_write(table, text);
}

/* ---- DOT ---- */

static void write_quoted(struct tt_buf *text, struct tt_str name)
{
    for (size_t i = 0; i < name.len; i++) {
        if (name.ptr[i] == '"' || name.ptr[i] == '\\') {
            tt_buf_char(text, '\\');
        }
        tt_buf_char(text, name.ptr[i]);
    }
}

static void write_id(struct tt_buf *text, const struct node *node, struct tt_str resource)
{
    tt_buf_char(text, '"');
    write_quoted(text, text_of(node, "stack"));
    tt_buf_char(text, '/');
    write_quoted(text, resource);
    tt_buf_char(text, '"');
}

/* Writes the graph in DOT. A kind may be any text, because an owner reference can name it. */
static void write_dot(const struct graph *graph, struct tt_buf *text)
{
    tt_buf_c(text, "digraph {\n  node [shape=box, style=filled];\n");
    for (size_t i = 0; i < graph->count; i++) {
        const struct node *node = &graph->nodes[i];
        yyjson_val *need;
        size_t at, n;
        tt_buf_c(text, "  ");
        write_id(text, node, text_of(node, "resource"));
        tt_buf_c(text, " [label=\"");
        write_quoted(text, text_of(node, "resource"));
        tt_buf_c(text, "\\n");
        write_quoted(text, text_of(node, "kind"));
        tt_buf_printf(text, "\", fillcolor=\"%s\"];\n", colour_of(node));
        yyjson_arr_foreach(yyjson_obj_get(node->change, "needs"), at, n, need)
        {
            tt_buf_c(text, "  ");
            write_id(text, node, tt_json_str_of(need));
            tt_buf_c(text, " -> ");
            write_id(text, node, text_of(node, "resource"));
            tt_buf_c(text, ";\n");
        }
    }
    tt_buf_c(text, "}\n");
}

/* ---- SVG ---- */

static unsigned x_of(const struct node *node)
{
    return GAP_X + node->column * (BOX_WIDTH + GAP_X);
}

static unsigned y_of(const struct node *node)
{
    return GAP_Y / 2 + node->row * (BOX_HEIGHT + GAP_Y);
}

static void draw_edges(const struct graph *graph, const struct node *node, struct tt_buf *text)
{
    yyjson_val *need;
    size_t i, n;
    yyjson_arr_foreach(yyjson_obj_get(node->change, "needs"), i, n, need)
    {
        const struct node *from = find(graph, node, tt_json_str_of(need));
        if (from != NULL) {
            unsigned x1 = x_of(from) + BOX_WIDTH / 2, y1 = y_of(from) + BOX_HEIGHT;
            unsigned x2 = x_of(node) + BOX_WIDTH / 2, y2 = y_of(node);
            tt_buf_printf(text,
                          "<path d=\"M%u %u C%u %u %u %u %u %u\" fill=\"none\" stroke=\"#888\"/>\n",
                          x1, y1, x1, y1 + GAP_Y / 2, x2, y2 - GAP_Y / 2, x2, y2);
        }
    }
}

static void write_escaped(struct tt_buf *text, struct tt_str name)
{
    for (size_t i = 0; i < name.len; i++) {
        char c = name.ptr[i];
        if (c == '<' || c == '&') { /* the only characters that XML text must escape */
            tt_buf_c(text, c == '<' ? "&lt;" : "&amp;");
        } else {
            tt_buf_char(text, c);
        }
    }
}

static void write_svg(const struct graph *graph, struct tt_buf *text)
{
    tt_buf_printf(text,
                  "<svg xmlns=\"http://www.w3.org/2000/svg\" width=\"%u\" height=\"%u\" "
                  "font-family=\"sans-serif\" font-size=\"13\">\n",
                  GAP_X + graph->columns * (BOX_WIDTH + GAP_X), graph->rows * (BOX_HEIGHT + GAP_Y));
    for (size_t i = 0; i < graph->count; i++) {
        draw_edges(graph, &graph->nodes[i], text);
    }
    for (size_t i = 0; i < graph->count; i++) {
        const struct node *node = &graph->nodes[i];
        tt_buf_printf(text,
                      "<rect x=\"%u\" y=\"%u\" width=\"%d\" height=\"%d\" rx=\"6\" fill=\"%s\" "
                      "stroke=\"#446\"/>\n<text x=\"%u\" y=\"%u\" font-weight=\"bold\">",
                      x_of(node), y_of(node), BOX_WIDTH, BOX_HEIGHT, colour_of(node),
                      x_of(node) + 10, y_of(node) + 18);
        write_escaped(text, text_of(node, "resource"));
        tt_buf_printf(text, "</text>\n<text x=\"%u\" y=\"%u\" fill=\"#666\">", x_of(node) + 10,
                      y_of(node) + 35);
        write_escaped(text, text_of(node, "kind"));
        tt_buf_c(text, "</text>\n");
    }
    tt_buf_c(text, "</svg>\n");
}

/* ---- public functions ---- */

static const struct {
    const char *name;
    void (*write)(const struct graph *graph, struct tt_buf *text);
} formats[] = {{"text", write_table}, {"dot", write_dot}, {"svg", write_svg}};

int ctl_graph_write(yyjson_val *nodes, const struct ctl_graph_headers *headers, const char *format,
                    struct tt_buf *text, struct tt_err *err)
{
    struct graph graph = {.headers = headers};
    size_t at = 0, count = sizeof formats / sizeof formats[0];
    while (at < count && strcmp(formats[at].name, format) != 0) {
        at++;
    }
    if (at == count) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "invalid output format \"%s\": must be text, dot or svg", format);
    }
    int r = read_graph(nodes, &graph, err);
    if (r == TT_OK) {
        formats[at].write(&graph, text);
    }
    tt_free(graph.nodes);
    return r;
}

int ctl_graph_print(yyjson_val *nodes, const struct ctl_graph_headers *headers, const char *format,
                    struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, TEXT_SIZE_MAX);
    int r = ctl_graph_write(nodes, headers, format, &text, err);
    if (r == TT_OK) {
        ctl_print_buf(&text);
    }
    return r;
}
