/* tuttictl graph: prints the server's graph view of an object as a table, DOT, SVG or JSON. The
 * graph of a manifest comes from its plan. */
#include <stdio.h>

#include "ctl/common/graph.h"
#include "ctl/common/output.h"
#include "ctl/common/sources.h"
#include "ctl/common/targets.h"
#include "ctl/stack/graph_rows.h"
#include "ctl/stack/plan.h"

enum { PATH_SIZE_MAX = 4096, ROWS_SIZE_MAX = 64 << 20 };

struct graph_options {
    struct tt_option_values files;
    struct ctl_values values;
    const char *output;
    bool is_all;
};

static int print_manifest(const struct ctl_args *args, const struct graph_options *options,
                          struct tt_err *err)
{
    const struct ctl_graph_headers headers = {"RESOURCE", "OBJECT", "DEPENDS-ON", NULL};
    CTL_AUTO_RESPONSE struct ctl_response response = {0};
    struct ctl_manifest manifest;
    const struct ctl_plan_request request = {.manifest = &manifest, .is_whole = true};
    ctl_manifest_init(&manifest);
    int r = ctl_sources_read(args, &options->files, false, &options->values, &manifest, err);
    if (r == TT_OK) {
        r = ctl_plan_fetch(args->session, &request, &response, err);
    }
    ctl_manifest_fini(&manifest);
    yyjson_val *changes = yyjson_obj_get(yyjson_doc_get_root(response.doc), "changes");
    return r == TT_OK ? ctl_graph_print(changes, &headers, options->output, err) : r;
}

/* Requests the graph of the object that the arguments name. A bare name is that of a Stack. */
static int request_graph(const struct ctl_args *args, struct ctl_response *ret, struct tt_err *err)
{
    TT_AUTO(ctl_resources) resources = NULL;
    TT_AUTO_BUF struct tt_buf path;
    struct ctl_targets targets = {.count = 0};
    bool is_bare = args->word_count == 1 && strchr(args->words[0], '/') == NULL;
    const char *const stack[] = {"stacks.infra.tutti.dev", args->words[0]};
    tt_buf_init(&path, PATH_SIZE_MAX);
    int r = ctl_resources_load(args->session, &resources, err);
    if (r != TT_OK) {
        return r;
    }
    r = ctl_targets_parse(resources, is_bare ? stack : args->words, is_bare ? 2 : args->word_count,
                          &targets, err);
    if (r != TT_OK) {
        return r;
    }
    if (targets.count != 1) {
        return TT_FAIL(err, TT_EBADREQUEST, "must specify exactly one object");
    }
    ctl_resource_path(targets.items[0].resource, ctl_session_namespace(args->session),
                      targets.items[0].name, &path);
    tt_buf_c(&path, "/graph");
    return ctl_get(args->session, tt_buf_view(&path), ret, err);
}

static void warn_if_incomplete(yyjson_val *graph, bool is_all)
{
    yyjson_val *forbidden = is_all ? yyjson_obj_get(graph, "forbidden") : NULL, *plural;
    size_t i, n;
    yyjson_arr_foreach(forbidden, i, n, plural)
    {
        (void)fprintf(stderr, "warning: the graph may be incomplete: no permission to read %.*s\n",
                      TT_STR_ARG(tt_json_str_of(plural)));
    }
    if (yyjson_is_true(yyjson_obj_get(graph, "truncated"))) {
        (void)fputs("warning: the graph is incomplete: not all objects could be read\n", stderr);
    }
}

static int print_view(yyjson_val *graph, const struct graph_options *options, struct tt_err *err)
{
    yyjson_val *root = yyjson_arr_get_first(yyjson_obj_get(graph, "nodes"));
    bool is_all = options->is_all || !tt_str_eq_c(tt_json_get_str(root, "kind"), "Stack");
    const struct ctl_graph_headers headers = {is_all ? "NODE" : "RESOURCE",
                                              is_all ? "KIND" : "OBJECT",
                                              is_all ? "COMES-AFTER" : "DEPENDS-ON", "STATE"};
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, ROWS_SIZE_MAX);
    if (strcmp(options->output, "json") == 0) {
        ctl_print_value(CTL_FORMAT_JSON, graph);
        return TT_OK;
    }
    TT_AUTO(tt_arena) arena = tt_arena_new(64 << 10, 4 * (size_t)ROWS_SIZE_MAX);
    yyjson_doc *rows = NULL;
    graph_rows_write(graph, is_all, &text);
    int r = tt_json_read_large(arena, tt_buf_view(&text), ROWS_SIZE_MAX, &rows, err);
    if (r != TT_OK) {
        return r;
    }
    warn_if_incomplete(graph, is_all);
    return ctl_graph_print(yyjson_doc_get_root(rows), &headers, options->output, err);
}

static int run_graph(const struct ctl_args *args, struct tt_err *err)
{
    const struct graph_options *options = args->state;
    CTL_AUTO_RESPONSE struct ctl_response response = {0};
    if ((args->word_count > 0) == (options->files.count > 0)) {
        return TT_FAIL(err, TT_EBADREQUEST, "must specify exactly one of an object and -f FILE");
    }
    if (options->files.count > 0) {
        return options->is_all ? TT_FAIL(err, TT_EBADREQUEST, "--all cannot be combined with -f")
                               : print_manifest(args, options, err);
    }
    int r = ctl_values_check_used(&options->values, false, err);
    if (r != TT_OK) {
        return r;
    }
    r = request_graph(args, &response, err);
    return r == TT_OK ? print_view(yyjson_doc_get_root(response.doc), options, err) : r;
}

static const struct ctl_option graph_options[] = {
    CTL_OPTION(struct graph_options, files, "filename", 'f', "PATH",
               "Read the Stack from a manifest instead of the cluster"),
    CTL_VALUES_OPTIONS(struct graph_options, values),
    CTL_OPTION(struct graph_options, output, "output", 'o', "FORMAT",
               "Output format: text, dot, svg or json (default: text)"),
    CTL_OPTION(struct graph_options, is_all, "all", 0, NULL,
               "Show all layers of a Stack, such as Pods, Nodes and Sites"),
    {.name = NULL},
};

const struct ctl_command ctl_graph_commands[] = {
    {
        .name = "graph",
        .usage = "STACK | TYPE/NAME | -f FILE [OPTIONS]",
        .summary = "Show the graph of a Stack or of any other object.",
        .help = "For a Stack, shows its resources in creation order with their dependencies. With\n"
                "--all, and for other kinds, also shows what the objects own, select, run on and\n"
                "are placed at. -o json always prints the whole graph.\n\n"
                "Examples:\n"
                "  tuttictl graph shop\n"
                "  tuttictl graph deployment/web\n"
                "  tuttictl graph -f shop.yaml -o svg > shop.svg",
        .options = graph_options,
        .state = CTL_STATE(struct graph_options, .output = "text"),
        .args_max = 2,
        .needs_session = true,
        .run = run_graph,
    },
    {.name = NULL},
};
