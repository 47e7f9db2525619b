/* tuttictl graph: which resource of a stack needs which, as a table, for Graphviz, or as a picture.
 */
#include "ctl/common/graph.h"
#include "ctl/common/output.h"
#include "ctl/stack/plan.h"

static int ask(const struct ctl_common *common, const struct tt_option_values *files,
               struct tt_str stack, struct ctl_answer *ret, struct tt_err *err)
{
    struct ctl_manifest manifest;
    TT_AUTO(ctl_session) session = NULL;
    const struct ctl_plan_request request = {
        .manifest = &manifest, .stacks = &stack, .stack_count = stack.len > 0, .is_whole = true};
    ctl_manifest_init(&manifest);
    int r = files->count > 0 ? ctl_manifest_read(&manifest, files, false, err) : TT_OK;
    r = r == TT_OK ? ctl_session_open(common, &session, err) : r;
    r = r == TT_OK ? ctl_plan_ask(session, &request, ret, err) : r;
    ctl_manifest_fini(&manifest);
    return r;
}

static int run_graph(const struct ctl_command *self, int argc, char **argv, struct tt_err *err)
{
    struct ctl_common common = {0};
    struct tt_option_values files = {.count = 0};
    const char *output = "text";
    const struct tt_option options[] = {
        CTL_COMMON_OPTIONS(&common),
        {"filename", 'f', TT_OPTION_LIST, &files, "PATH", "of a file instead of the cluster"},
        {"output", 'o', TT_OPTION_STRING, &output, "FORMAT", "text, dot or svg [text]"},
    };
    struct ctl_args args = {self, options, CTL_COMMON_OPTION_COUNT + 2, argc, argv, {NULL},
                            0,    false};
    CTL_AUTO_ANSWER struct ctl_answer answer = {0};
    int r = ctl_parse(&args, err);
    if (r != TT_OK || args.help) {
        return r;
    }
    if (args.word_count + (files.count > 0) != 1) {
        return TT_FAIL(err, TT_EBADREQUEST, "say which stack: tuttictl graph NAME, or -f FILE");
    }
    r = ask(&common, &files, args.word_count > 0 ? tt_str_c(args.words[0]) : TT_STR(""), &answer,
            err);
    const struct ctl_graph_words words = {"RESOURCE", "OBJECT", "NEEDS", NULL};
    yyjson_val *changes = yyjson_obj_get(yyjson_doc_get_root(answer.doc), "changes");
    return r == TT_OK ? ctl_graph_print(changes, &words, output, err) : r;
}

const struct ctl_command ctl_graph_commands[] = {
    {"graph", "STACK | -f FILE [OPTIONS]", "Shows which resource of a stack needs which.",
     "As a table in the order of their making, for Graphviz (-o dot), or as a picture (-o svg).\n\n"
     "Examples:\n"
     "  tuttictl graph shop\n"
     "  tuttictl graph -f shop.yaml -o svg > shop.svg",
     run_graph},
    {NULL, NULL, NULL, NULL, NULL},
};
