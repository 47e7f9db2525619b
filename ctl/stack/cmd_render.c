/* tuttictl render: prints manifests with their values applied and their modules included. The
 * command needs no cluster. */
#include "ctl/common/command.h"
#include "ctl/common/output.h"
#include "ctl/stack/module.h"

struct rendering {
    struct tt_option_values files;
    bool recursive;
    struct ctl_values values;
    const char *output;
};

static int run_render(const struct ctl_args *args, struct tt_err *err)
{
    const struct rendering *rendering = args->state;
    bool is_yaml = strcmp(rendering->output, "yaml") == 0;
    struct ctl_manifest manifest;
    if (rendering->files.count == 0) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "no manifests given: use -f FILE, -f DIRECTORY or -f -");
    }
    if (!is_yaml && strcmp(rendering->output, "json") != 0) {
        return TT_FAIL(err, TT_EBADREQUEST, "-o must be json or yaml");
    }
    ctl_manifest_init(&manifest);
    int r = ctl_manifest_resolve(&manifest, &rendering->files, rendering->recursive,
                                 &rendering->values, err);
    for (size_t i = 0; r == TT_OK && i < manifest.count; i++) {
        yyjson_doc *doc = yyjson_mut_val_imut_copy(manifest.items[i].root, NULL);
        ctl_print("%s", is_yaml && i > 0 ? "---\n" : "");
        ctl_print_value(is_yaml ? CTL_FORMAT_YAML : CTL_FORMAT_JSON, yyjson_doc_get_root(doc));
        yyjson_doc_free(doc);
    }
    ctl_manifest_fini(&manifest);
    return r;
}

static const struct ctl_option render_options[] = {
    CTL_OPTION(struct rendering, files, "filename", 'f', "PATH",
               "Manifest file, directory, or - for standard input (repeatable)"),
    CTL_OPTION(struct rendering, recursive, "recursive", 'R', NULL,
               "Process the directories given by -f recursively"),
    CTL_VALUES_OPTIONS(struct rendering, values),
    CTL_OPTION(struct rendering, output, "output", 'o', "FORMAT",
               "Output format: json or yaml (default: yaml)"),
    {.name = NULL},
};

const struct ctl_command ctl_render_commands[] = {
    {
        .name = "render",
        .usage = "-f PATH… [OPTIONS]",
        .summary = "Print manifests with their values and modules resolved.",
        .help = "Prints the objects that apply would send, for review or for other clients such\n"
                "as kubectl. The output includes the values of sensitive parameters.\n\n"
                "Examples:\n"
                "  tuttictl render -f shop.yaml --values production.yaml\n"
                "  tuttictl render -f shop.yaml --set replicas=3 | kubectl apply -f -",
        .options = render_options,
        .state = CTL_STATE(struct rendering, .output = "yaml"),
        .run = run_render,
    },
    {.name = NULL},
};
