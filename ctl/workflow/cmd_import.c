/* tuttictl workflow import: converts a workflow of Google Cloud Workflows or Azure Logic Apps.
 * The definition goes to standard output and the findings to standard error. */
#include <stdio.h>

#include "base/file.h"
#include "ctl/common/command.h"
#include "ctl/common/output.h"
#include "lib/asl/asl.h"
#include "lib/workflow_import/import.h"

enum { ARENA_SIZE_MAX = 256 << 20, SOURCE_SIZE_MAX = 4 << 20 };

struct import_options {
    const char *format;
};

/* Prints the findings and returns the number of errors among them. */
static size_t print_findings(const char *path, const struct tt_import_finding *finding)
{
    size_t error_count = 0;
    for (; finding != NULL; finding = finding->next) {
        TT_AUTO_BUF struct tt_buf line;
        tt_buf_init(&line, SOURCE_SIZE_MAX);
        tt_buf_printf(&line, "%s:%u: %s: ", path, finding->line,
                      finding->is_error ? "not converted" : "warning");
        (void)ctl_write_printable(&line, tt_str_c(finding->message));
        (void)fprintf(stderr, "%.*s\n", TT_STR_ARG(tt_buf_view(&line)));
        error_count += finding->is_error;
    }
    return error_count;
}

/* Prints the definition, and validates it. */
static int print_definition(struct tt_arena *arena, enum ctl_format format,
                            yyjson_mut_val *definition, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf text;
    TT_AUTO(tt_asl_machine) machine = NULL;
    struct tt_asl_diagnostics diagnostics = {.arena = arena};
    yyjson_doc *doc = NULL;
    tt_buf_init(&text, TT_ASL_DEFINITION_SIZE_MAX);
    tt_json_mut_write(&text, definition);
    if (!tt_buf_ok(&text) || tt_json_read(arena, tt_buf_view(&text), &doc, NULL) != TT_OK) {
        return TT_FAIL(err, TT_ETOOLARGE, "the converted workflow is too large");
    }
    ctl_print_value(format, yyjson_doc_get_root(doc));
    int r = tt_asl_machine_new(tt_buf_view(&text), &diagnostics, &machine, err);
    return r == TT_OK ? r : TT_WRAP(err, r, "the converted definition is invalid");
}

static int run_import(const struct ctl_args *args, struct tt_err *err)
{
    const struct import_options *options = args->state;
    const char *path = args->words[0];
    TT_AUTO(tt_arena) arena = tt_arena_new(64 << 10, ARENA_SIZE_MAX);
    TT_AUTO_BUF struct tt_buf text = {0};
    struct tt_yaml_document source;
    struct tt_import result;
    struct tt_err cause;
    enum ctl_format format;
    tt_err_init(&cause);
    int r = ctl_format_parse_data(options->format, &format, err);
    if (r != TT_OK) {
        return r;
    }
    r = tt_file_read(strcmp(path, "-") == 0 ? "/dev/stdin" : path, SOURCE_SIZE_MAX, &text, err);
    if (r != TT_OK) {
        return r;
    }
    /* The YAML reader also reads JSON, and it keeps line numbers. */
    TT_AUTO(tt_yaml) yaml = tt_yaml_new(arena, tt_buf_view(&text));
    tt_yaml_read_words_as_text(yaml); /* n and y are common names of variables */
    if (tt_yaml_next(yaml, &source, &cause) != TT_OK) {
        return TT_FAIL(err, TT_EINVALID, "%s:%s", path, tt_err_cause(&cause));
    }
    r = tt_import_workflow(arena, &source, &result, err);
    if (r != TT_OK) {
        return TT_WRAP(err, r, "convert %s", path);
    }
    size_t error_count = print_findings(path, result.findings);
    r = print_definition(arena, format, result.definition, err);
    return r != TT_OK || error_count == 0
               ? r
               : TT_FAIL(err, TT_EINVALID,
                         "%zu part%s of %s could not be converted: complete the definition by hand",
                         error_count, error_count == 1 ? "" : "s", path);
}

static const struct ctl_option import_options[] = {
    CTL_OPTION(struct import_options, format, "output", 'o', "FORMAT",
               "Output format: json or yaml (default: json)"),
    {.name = NULL},
};

const struct ctl_command ctl_workflow_import_commands[] = {
    {
        .name = "workflow import",
        .usage = "FILE [OPTIONS]",
        .summary = "Convert a Google Cloud workflow or an Azure Logic App.",
        .help = "Prints an Amazon States Language definition. Whatever cannot be converted is\n"
                "listed with its line on standard error, and makes the command fail.\n\n"
                "Examples:\n"
                "  tuttictl workflow import order.workflows.yaml > order.json",
        .options = import_options,
        .state = CTL_STATE(struct import_options, .format = "json"),
        .args_min = 1,
        .args_max = 1,
        .run = run_import,
    },
    {.name = NULL},
};
