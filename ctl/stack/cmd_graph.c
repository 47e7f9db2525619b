/* tuttictl graph: shows the dependencies between the resources of a Stack as a table, DOT or
 * SVG. */
#include "ctl/common/graph.h"
#include "ctl/common/output.h"
#include "ctl/common/sources.h"
#include "ctl/stack/plan.h"

struct graph_options {
    struct tt_option_values files;
    struct ctl_values values;
    const char *output;
};

static int request_plan(const struct ctl_args *args, const struct graph_options *options,
                        struct tt_str stack, struct ctl_response *ret, struct tt_err *err)
{
    struct ctl_manifest manifest;
    const struct ctl_plan_request request = {
        .manifest = &manifest, .stacks = &stack, .stack_count = stack.len > 0, .is_whole = true};
    ctl_manifest_init(&manifest);
    int r = options->files.count > 0
                ? ctl_sources_read(args, &options->files, false, &options->values, &manifest, err)
                : ctl_values_check_used(&options->values, false, err);
    r = r == TT_OK ? ctl_plan_fetch(args->session, &request, ret, err) : r;
    ctl_manifest_fini(&manifest);
    return r;
}

static int run_graph(const struct ctl_args *args, struct tt_err *err)
{
    const struct graph_options *options = args->state;
    CTL_AUTO_RESPONSE struct ctl_response response = {0};
    if (args->word_count + (options->files.count > 0) != 1) {
        return TT_FAIL(err, TT_EBADREQUEST, "must specify exactly one of STACK and -f FILE");
    }
    int r = request_plan(args, options,
                         args->word_count > 0 ? tt_str_c(ctl_plain_name(args->words[0], "stack"))
                                              : TT_STR(""),
                         &response, err);
    const struct ctl_graph_headers headers = {"RESOURCE", "OBJECT", "DEPENDS-ON", NULL};
    yyjson_val *changes = yyjson_obj_get(yyjson_doc_get_root(response.doc), "changes");
    return r == TT_OK ? ctl_graph_print(changes, &headers, options->output, err) : r;
}

static const struct ctl_option graph_options[] = {
    CTL_OPTION(struct graph_options, files, "filename", 'f', "PATH",
               "Read the Stack from a manifest instead of the cluster"),
    CTL_VALUES_OPTIONS(struct graph_options, values),
    CTL_OPTION(struct graph_options, output, "output", 'o', "FORMAT",
               "Output format: text, dot or svg (default: text)"),
    {.name = NULL},
};

const struct ctl_command ctl_graph_commands[] = {
    {
        .name = "graph",
        .usage = "STACK | -f FILE [OPTIONS]",
        .summary = "Show the dependency graph of a Stack.",
        .help =
            "Prints a table in creation order, Graphviz source (-o dot) or an image (-o svg).\n\n"
            "Examples:\n"
            "  tuttictl graph shop\n"
            "  tuttictl graph -f shop.yaml -o svg > shop.svg",
        .options = graph_options,
        .state = CTL_STATE(struct graph_options, .output = "text"),
        .args_max = 1,
        .needs_session = true,
        .run = run_graph,
    },
    {.name = NULL},
};
