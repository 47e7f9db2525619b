/* tuttictl workflow graph: shows the states of a definition, their transitions, and the progress of
 * an execution. For an execution it prints the server's timeline. */
#include "base/file.h"
#include "base/json.h"
#include "ctl/common/graph.h"
#include "ctl/common/output.h"
#include "ctl/workflow/workflow.h"
#include "model/view/workflow/definition.h"

enum { ARENA_SIZE_MAX = 256 << 20, TEXT_SIZE_MAX = 64 << 20 };

/* ---- output ---- */

static const char *mark_of(yyjson_val *node)
{
    static const char *const marks[][2] = {{"Succeeded", "done"},  {"Caught", "caught"},
                                           {"Failed", "failed"},   {"Aborted", "aborted"},
                                           {"Running", "running"}, {"Waiting", "running"}};
    for (size_t i = 0; i < sizeof marks / sizeof marks[0]; i++) {
        if (tt_str_eq_c(tt_json_get_str(node, "status"), marks[i][0])) {
            return marks[i][1];
        }
    }
    return "";
}

/* Lists the states that lead to `node`. A Parallel or Map state leads to its first states. */
static void write_needs(struct tt_json_writer *w, yyjson_val *graph, yyjson_val *node)
{
    struct tt_str name = tt_json_get_str(node, "name");
    yyjson_val *edge, *last = NULL;
    size_t i, count;
    tt_json_array(w, "needs");
    if (yyjson_is_true(yyjson_obj_get(node, "start")) && yyjson_obj_get(node, "parent") != NULL) {
        tt_json_str(w, NULL, tt_json_get_str(node, "parent"));
    }
    yyjson_arr_foreach(yyjson_obj_get(graph, "edges"), i, count, edge)
    {
        yyjson_val *from = yyjson_obj_get(edge, "from");
        if (tt_str_eq(tt_json_str_of(yyjson_obj_get(edge, "to")), name) &&
            !yyjson_equals(from, last)) {
            tt_json_str(w, NULL, tt_json_str_of(from));
            last = from;
        }
    }
    tt_json_array_end(w);
}

static int print_graph(struct tt_arena *arena, yyjson_val *graph, bool has_marks,
                       const char *format, struct tt_err *err)
{
    const struct ctl_graph_headers headers = {"STATE", "TYPE", "PREVIOUS",
                                              has_marks ? "STATUS" : NULL};
    TT_AUTO_BUF struct tt_buf text;
    struct tt_json_writer w;
    yyjson_doc *doc = NULL;
    yyjson_val *node;
    size_t i, count;
    tt_buf_init(&text, TEXT_SIZE_MAX);
    tt_json_begin(&w, &text);
    tt_json_array(&w, NULL);
    yyjson_arr_foreach(yyjson_obj_get(graph, "nodes"), i, count, node)
    {
        tt_json_object(&w, NULL);
        tt_json_str(&w, "resource", tt_json_get_str(node, "name"));
        tt_json_str(&w, "kind", tt_json_get_str(node, "type"));
        tt_json_str(&w, "name", tt_json_get_str(node, "resource"));
        tt_json_c(&w, "mark", mark_of(node));
        write_needs(&w, graph, node);
        tt_json_object_end(&w);
    }
    tt_json_array_end(&w);
    int r = tt_json_read(arena, tt_buf_view(&text), &doc, err);
    return r == TT_OK ? ctl_graph_print(yyjson_doc_get_root(doc), &headers, format, err) : r;
}

/* ---- the command ---- */

struct drawing {
    struct ctl_call call;   /* owns its session; unused with a file */
    struct tt_arena *arena; /* owned; holds the definition */
    const char *file;       /* NULL: read from the cluster */
    const char *execution;  /* may be NULL */
    const char *format;     /* -o */
};

static int get(struct drawing *drawing, const char *plural, const char *subresource,
               struct ctl_response *ret, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf path;
    ctl_call_object_path(&drawing->call, plural, &path);
    tt_buf_c(&path, subresource);
    return ctl_get(drawing->call.session, tt_buf_view(&path), ret, err);
}

/* Prints a WorkflowValidation or an ExecutionTimeline. */
static int print(const struct drawing *drawing, struct tt_str json, struct tt_err *err)
{
    yyjson_doc *doc = NULL;
    int r = tt_json_read_large(drawing->arena, json, TEXT_SIZE_MAX, &doc, err);
    if (r != TT_OK) {
        return r;
    }
    yyjson_val *graph = yyjson_doc_get_root(doc);
    yyjson_val *problem = yyjson_arr_get_first(yyjson_obj_get(graph, "diagnostics"));
    if (drawing->file != NULL && problem != NULL) { /* the cluster has accepted a stored one */
        return TT_FAIL(err, TT_EINVALID, "%s:%lld: %.*s: %.*s", drawing->file,
                       (long long)tt_json_get_i64(problem, "line", 1),
                       TT_STR_ARG(tt_json_get_str(problem, "path")),
                       TT_STR_ARG(tt_json_get_str(problem, "message")));
    }
    if (strcmp(drawing->format, "json") == 0) {
        ctl_print("%.*s\n", TT_STR_ARG(tt_str_trim(json)));
        return TT_OK;
    }
    if (yyjson_arr_size(yyjson_obj_get(graph, "nodes")) == 0) {
        return TT_FAIL(err, TT_ENOTFOUND,
                       "the definition that %s started with is no longer retained, or reading "
                       "executions/machine is forbidden; use -o json for the timeline",
                       drawing->call.name);
    }
    return print_graph(drawing->arena, graph, drawing->execution != NULL, drawing->format, err);
}

static int draw(struct drawing *drawing, struct tt_str definition, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf request;
    TT_AUTO_BUF struct tt_buf result;
    yyjson_doc *doc = NULL;
    tt_buf_init(&request, TEXT_SIZE_MAX);
    tt_buf_init(&result, TEXT_SIZE_MAX);
    tt_buf_c(&request, "{\"definition\":");
    tt_json_quote(&request, definition);
    tt_buf_char(&request, '}');
    int r = tt_json_read_large(drawing->arena, tt_buf_view(&request), TEXT_SIZE_MAX, &doc, err);
    if (r != TT_OK) {
        return r;
    }
    const struct tt_definition_call call = {.arena = drawing->arena,
                                            .request = yyjson_doc_get_root(doc)};
    r = tt_definition_validate(&call, &result, err);
    return r != TT_OK ? r : print(drawing, tt_buf_view(&result), err);
}

static int draw_file(struct drawing *drawing, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf text;
    int r = tt_file_read(drawing->file, TT_ASL_DEFINITION_SIZE_MAX, &text, err);
    return r == TT_OK ? draw(drawing, tt_buf_view(&text), err) : r;
}

/* Draws a stored state machine, or the timeline of an execution. */
static int draw_stored(struct drawing *drawing, const struct ctl_args *args, struct tt_err *err)
{
    CTL_AUTO_RESPONSE struct ctl_response response = {.status = 0};
    bool is_execution = drawing->execution != NULL;
    const char *plural = is_execution ? "executions" : "statemachines";
    drawing->call.name = is_execution ? drawing->execution : args->words[0];
    int r = ctl_session_open(&args->common, &drawing->call.session, err);
    if (r == TT_OK) {
        r = ctl_call_resolve(&drawing->call, plural, err);
    }
    if (r == TT_OK) {
        r = get(drawing, plural, is_execution ? "/timeline" : "", &response, err);
    }
    if (r == TT_OK && is_execution) {
        return print(drawing, tt_buf_view(&response.body), err);
    }
    return r == TT_OK
               ? draw(drawing,
                      tt_json_get_str(yyjson_doc_get_root(response.doc), "spec.definition"), err)
               : r;
}

static int run_graph(const struct ctl_args *args, struct tt_err *err)
{
    struct drawing *drawing = args->state;
    if (args->word_count + (drawing->file != NULL) + (drawing->execution != NULL) != 1) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "must specify exactly one of STATE-MACHINE, -e EXECUTION and -f FILE");
    }
    drawing->arena = tt_arena_new(64 << 10, ARENA_SIZE_MAX);
    int r = drawing->file != NULL ? draw_file(drawing, err) : draw_stored(drawing, args, err);
    ctl_session_free(drawing->call.session);
    tt_arena_free(drawing->arena);
    return r;
}

static const struct ctl_option graph_options[] = {
    CTL_OPTION(struct drawing, file, "filename", 'f', "FILE", "Read the definition from a file"),
    CTL_OPTION(struct drawing, execution, "execution", 'e', "NAME",
               "Show the state machine and the progress of this execution"),
    CTL_OPTION(struct drawing, format, "output", 'o', "FORMAT",
               "Output format: text, dot, svg or json (default: text)"),
    {.name = NULL},
};

const struct ctl_command ctl_flow_commands[] = {
    {
        .name = "workflow graph",
        .usage = "STATE-MACHINE | -e EXECUTION | -f FILE [-o FORMAT]",
        .summary = "Show the state graph of a state machine or an execution.",
        .help =
            "Prints a table, Graphviz source (-o dot) or an image (-o svg). For an\n"
            "execution, -o json prints its timeline. The status \"caught\" means that the state\n"
            "failed and a catcher handled the error.\n\n"
            "Examples:\n"
            "  tuttictl workflow graph order\n"
            "  tuttictl workflow graph -e order-x7k2p -o svg > order.svg",
        .options = graph_options,
        .state = CTL_STATE(struct drawing, .format = "text"),
        .args_max = 1,
        .has_connection_options = true,
        .run = run_graph,
    },
    {.name = NULL},
};
