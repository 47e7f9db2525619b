/* tuttictl output: prints the outputs of a Stack. Standard output holds only values, and a missing
 * output is an error, so that scripts can rely on both. */
#include <stdio.h>

#include "ctl/common/output.h"
#include "ctl/stack/stored.h"
#include "ctl/stack/values.h"

enum { ARENA_CHUNK = 64 << 10, ARENA_MAX = 256 << 20, TEXT_SIZE_MAX = 64 << 20 };
#define HIDDEN "(sensitive value)"

struct showing {
    const char *output_text; /* -o; NULL: text */
    bool is_raw;             /* --raw */
    enum ctl_format format;  /* parsed from output_text */
};

static void print_value(enum ctl_format format, yyjson_mut_val *val)
{
    yyjson_doc *doc = yyjson_mut_val_imut_copy(val, NULL);
    ctl_print_value(format, yyjson_doc_get_root(doc));
    yyjson_doc_free(doc);
}

static void write_value(struct tt_buf *text, yyjson_mut_val *val)
{
    yyjson_doc *doc = yyjson_mut_val_imut_copy(val, NULL);
    ctl_write_compact_json(text, yyjson_doc_get_root(doc));
    yyjson_doc_free(doc);
}

static int print_one(const struct showing *showing, yyjson_mut_val *stack, const char *name,
                     struct tt_err *err)
{
    yyjson_mut_val *val = yyjson_mut_obj_get(tt_json_mut_get(stack, "status.outputs"), name);
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, TEXT_SIZE_MAX);
    if (val == NULL) {
        return yyjson_mut_obj_get(tt_json_mut_get(stack, "spec.outputs"), name) != NULL
                   ? TT_FAIL(err, TT_ENOTFOUND,
                             "the output %s has no value yet: run \"tuttictl why stack %.*s\"",
                             name, TT_STR_ARG(tt_json_mut_get_text(stack, "metadata.name")))
                   : TT_FAIL(err, TT_ENOTFOUND, "the Stack has no output %s", name);
    }
    if (!showing->is_raw) {
        print_value(showing->format, val);
        return TT_OK;
    }
    if (yyjson_mut_is_ctn(val) || yyjson_mut_is_null(val)) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "--raw prints only strings, numbers and booleans: use -o json for %s", name);
    }
    if (yyjson_mut_is_str(val)) {
        tt_buf_str(&text, tt_json_mut_str_of(val));
    } else {
        tt_json_mut_write(&text, val);
    }
    ctl_print_buf(&text);
    return TT_OK;
}

static void print_all(const struct showing *showing, yyjson_mut_doc *doc)
{
    yyjson_mut_val *stack = yyjson_mut_doc_get_root(doc), *key, *val;
    yyjson_mut_val *outputs = tt_json_mut_get(stack, "status.outputs");
    TT_AUTO_BUF struct tt_buf text;
    size_t i, n;
    tt_buf_init(&text, TEXT_SIZE_MAX);
    yyjson_mut_obj_foreach(outputs, i, n, key, val)
    {
        (void)ctl_write_printable(&text, tt_json_mut_str_of(key));
        tt_buf_c(&text, " = ");
        if (ctl_output_is_hidden(yyjson_mut_obj_get(stack, "spec"), tt_json_mut_str_of(key), val)) {
            (void)yyjson_mut_set_str(val, HIDDEN);
            tt_buf_c(&text, HIDDEN);
        } else {
            write_value(&text, val);
        }
        tt_buf_char(&text, '\n');
    }
    if (showing->format == CTL_FORMAT_TABLE) {
        ctl_print_buf(&text);
    } else {
        print_value(showing->format, outputs != NULL ? outputs : yyjson_mut_obj(doc));
    }
}

/* Reports whether the current spec has become ready. lastReadyGeneration does not wait for the
 * resources in the namespaces of tenants. */
static bool is_applied(yyjson_mut_val *stack)
{
    yyjson_mut_arr_iter items =
        yyjson_mut_arr_iter_with(tt_json_mut_get(stack, "status.resources"));
    for (yyjson_mut_val *item; (item = yyjson_mut_arr_iter_next(&items)) != NULL;) {
        struct tt_str step = tt_json_mut_get_str(item, "step");
        if (tt_str_eq_c(step, "Waiting") || tt_str_eq_c(step, "Failed")) {
            return false;
        }
    }
    return tt_json_mut_get_i64(stack, "status.lastReadyGeneration", 0) ==
           tt_json_mut_get_i64(stack, "metadata.generation", 0);
}

static int run_output(const struct ctl_args *args, struct tt_err *err)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(ARENA_CHUNK, ARENA_MAX);
    TT_AUTO_BUF struct tt_buf path;
    yyjson_mut_doc *doc = NULL;
    ctl_infra_path(&path, ctl_session_namespace(args->session), "stacks",
                   tt_str_c(ctl_plain_name(args->words[0], "stack")));
    int r = ctl_get_mutable(args->session, &path, arena, &doc, err);
    if (r != TT_OK) {
        return r;
    }
    yyjson_mut_val *stack = yyjson_mut_doc_get_root(doc);
    if (!is_applied(stack)) {
        (void)fprintf(stderr, "warning: the current spec has not become ready; outputs may be "
                              "missing or outdated\n");
    }
    if (args->word_count > 1) {
        return print_one(args->state, stack, args->words[1], err);
    }
    print_all(args->state, doc);
    return TT_OK;
}

static int prepare_output(const struct ctl_args *args, struct tt_err *err)
{
    struct showing *showing = args->state;
    if (showing->is_raw && (args->word_count < 2 || showing->output_text != NULL)) {
        return TT_FAIL(err, TT_EBADREQUEST, "--raw requires the NAME of an output, and no -o");
    }
    return ctl_format_parse_data(showing->output_text, &showing->format, err);
}

static const struct ctl_option output_options[] = {
    CTL_OPTION(struct showing, output_text, "output", 'o', "FORMAT", "Output format: json or yaml"),
    CTL_OPTION(struct showing, is_raw, "raw", 0, NULL,
               "Print the value of NAME without quotes or a final newline"),
    {.name = NULL},
};

const struct ctl_command ctl_output_commands[] = {
    {
        .name = "output",
        .usage = "STACK [NAME] [OPTIONS]",
        .summary = "Print the outputs of a Stack.",
        .help = "Prints all outputs, or the value of the output NAME. A sensitive value is shown\n"
                "only if you request it by NAME. The command fails if NAME has no value.\n\n"
                "Examples:\n"
                "  tuttictl output shop\n"
                "  tuttictl output shop -o json\n"
                "  curl \"http://$(tuttictl output shop address --raw)/\"",
        .options = output_options,
        .state = CTL_ZERO_STATE(struct showing),
        .args_min = 1,
        .args_max = 2,
        .needs_session = true,
        .prepare = prepare_output,
        .run = run_output,
    },
    {.name = NULL},
};
