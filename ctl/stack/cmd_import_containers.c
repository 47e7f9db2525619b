/* tuttictl import compose and tuttictl import ecs: convert an application to a Stack.
 * The Stack goes to standard output or a file, the Secrets to a separate file, and the findings to
 * standard error. The Stack is written even if parts are missing, but the command then fails. */
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/file.h"
#include "ctl/common/command.h"
#include "ctl/common/output.h"
#include "lib/stack_import/import.h"
#include "lib/yaml/write.h"

enum {
    ARENA_SIZE_MAX = 256 << 20,
    SOURCE_SIZE_MAX = 4 << 20,
    MOUNTED_SIZE_MAX = 512 << 10,
    OUTPUT_SIZE_MAX = 16 << 20,
};

struct import_options {
    const char *name, *out, *secrets_out, *env_file;
    bool includes_secrets, allows_outside_files, suspends;
    struct tt_option_values images, profiles;
};

static int read_into_arena(struct tt_arena *arena, const char *path, size_t size_max,
                           struct tt_str *ret_text, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf text = {0};
    int r = tt_file_read(path, size_max, &text, err);
    if (r != TT_OK) {
        return r;
    }
    char *copy = tt_arena_alloc(arena, text.len + 1);
    if (copy == NULL) {
        return TT_FAIL(err, TT_ETOOLARGE, "the files are too large");
    }
    if (text.len > 0) {
        memcpy(copy, text.ptr, text.len);
    }
    *ret_text = tt_str(copy, text.len);
    return TT_OK;
}

static const char *resolve_path(struct tt_arena *arena, const char *path)
{
    char resolved[PATH_MAX];
    return realpath(path, resolved) != NULL ? tt_arena_printf(arena, "%s", resolved) : NULL;
}

/* Reads a regular file. `path` is resolved, so a symbolic link is refused as well. */
static struct tt_str read_project_file(struct tt_arena *arena, const char *path)
{
    struct stat status;
    struct tt_str text = TT_STR_NONE;
    bool is_read = lstat(path, &status) == 0 && S_ISREG(status.st_mode) &&
                   read_into_arena(arena, path, MOUNTED_SIZE_MAX, &text, NULL) == TT_OK;
    return is_read ? text : TT_STR_NONE;
}

/* Returns the name of the directory that contains `path`, as Compose names a project, or NULL. */
static const char *directory_name(struct tt_arena *arena, const char *path)
{
    char absolute[PATH_MAX];
    char *slash = realpath(path, absolute) != NULL ? strrchr(absolute, '/') : NULL;
    if (slash == NULL) {
        return NULL;
    }
    *slash = '\0';
    slash = strrchr(absolute, '/');
    return slash != NULL ? tt_arena_printf(arena, "%s", slash + 1) : NULL;
}

/* Returns the values of a repeated option as a list that ends with NULL. */
static const char *const *list_of(struct tt_arena *arena, const struct tt_option_values *values)
{
    const char **list = tt_arena_alloc(arena, (values->count + 1) * sizeof *list);
    for (size_t i = 0; list != NULL && i <= values->count; i++) {
        list[i] = i < values->count ? values->items[i] : NULL;
    }
    return list;
}

/* Prints the findings and returns the number of errors among them. */
static size_t print_findings(const struct tt_stack_import *result)
{
    size_t error_count = 0;
    for (size_t i = 0; i < result->finding_count; i++) {
        const struct tt_stack_import_finding *finding = &result->findings[i];
        TT_AUTO_BUF struct tt_buf line;
        tt_buf_init(&line, SOURCE_SIZE_MAX);
        (void)ctl_write_printable(&line, tt_str_c(finding->path));
        tt_buf_printf(&line, ":%u: %s: ", finding->line,
                      finding->is_error ? "not converted" : "warning");
        (void)ctl_write_printable(&line, tt_str_c(finding->message));
        (void)fprintf(stderr, "%.*s\n", TT_STR_ARG(tt_buf_view(&line)));
        error_count += finding->is_error;
    }
    return error_count;
}

/* Writes an object, or each object of an array, as YAML to `path` or to standard output. */
static int write_manifest(struct tt_arena *arena, yyjson_mut_val *val, const char *path,
                          unsigned mode, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf text;
    yyjson_doc *doc = NULL;
    tt_buf_init(&text, OUTPUT_SIZE_MAX);
    tt_json_mut_write(&text, val);
    if (!tt_buf_ok(&text) || tt_json_read(arena, tt_buf_view(&text), &doc, NULL) != TT_OK) {
        return TT_FAIL(err, TT_ETOOLARGE, "the application is too large: import it in parts");
    }
    yyjson_val *root = yyjson_doc_get_root(doc);
    tt_buf_reset(&text);
    for (size_t i = 0; i < (yyjson_is_arr(root) ? yyjson_arr_size(root) : 1); i++) {
        tt_buf_c(&text, i > 0 ? "---\n" : "");
        tt_yaml_write(&text, yyjson_is_arr(root) ? yyjson_arr_get(root, i) : root);
    }
    if (!tt_buf_ok(&text)) {
        return TT_FAIL(err, TT_ETOOLARGE, "the application is too large: import it in parts");
    }
    if (path != NULL) {
        return tt_file_write_atomic(path, tt_buf_view(&text), mode, err);
    }
    ctl_print_buf(&text);
    return TT_OK;
}

static int write_result(struct tt_arena *arena, const struct import_options *options,
                        const struct tt_stack_import *result, struct tt_err *err)
{
    size_t error_count = print_findings(result), i, n;
    yyjson_mut_val *secret;
    yyjson_mut_doc *doc = tt_json_new(arena);
    if (options->suspends &&
        (doc == NULL || !tt_json_set(doc, result->stack, "spec.suspend", yyjson_mut_true(doc)))) {
        return TT_FAIL(err, TT_ETOOLARGE, "the application is too large: import it in parts");
    }
    int r = write_manifest(arena, result->stack, options->out,
                           options->includes_secrets ? 0600 : 0644, err);
    if (r != TT_OK) {
        return r;
    }
    if (options->secrets_out != NULL) {
        r = write_manifest(arena, result->secrets, options->secrets_out, 0600, err);
    } else {
        yyjson_mut_arr_foreach(result->secrets, i, n, secret)
        {
            (void)fprintf(stderr,
                          "warning: the Stack needs the Secret %.*s: pass --secrets-out FILE, "
                          "and apply that file\n",
                          TT_STR_ARG(tt_json_mut_get_text(secret, "metadata.name")));
        }
    }
    if (r != TT_OK || error_count == 0) {
        return r;
    }
    return TT_FAIL(err, TT_EINVALID,
                   "%zu part%s could not be converted: change the source or complete the Stack",
                   error_count, error_count == 1 ? "" : "s");
}

static int run_import(const struct ctl_args *args, struct tt_err *err)
{
    const struct import_options *options = args->state;
    TT_AUTO(tt_arena) arena = tt_arena_new(64 << 10, ARENA_SIZE_MAX);
    struct tt_stack_import_file files[CTL_WORDS_MAX];
    struct tt_stack_import result;
    tt_arena_hold_secret(arena);
    if (options->includes_secrets && options->secrets_out != NULL) {
        return TT_FAIL(err, TT_EBADREQUEST, "pass either --include-secrets or --secrets-out");
    }
    for (size_t i = 0; i < args->word_count; i++) {
        files[i].path = args->words[i];
        int r = read_into_arena(arena, strcmp(files[i].path, "-") ? files[i].path : "/dev/stdin",
                                SOURCE_SIZE_MAX, &files[i].text, err);
        if (r != TT_OK) {
            return r;
        }
    }
    const struct tt_stack_import_request request = {
        .files = files,
        .file_count = args->word_count,
        .name = options->name,
        .default_name = directory_name(arena, args->words[0]),
        .includes_secrets = options->includes_secrets,
        .variables = (const char *const *)environ,
        .images = list_of(arena, &options->images),
        .profiles = list_of(arena, &options->profiles),
        .env_file = options->env_file,
        .allows_outside_files = options->allows_outside_files,
        .resolve_path = resolve_path,
        .read_file = read_project_file,
    };
    int r = strcmp(args->command->name, "import ecs") == 0
                ? tt_stack_import_ecs(arena, &request, &result, err)
                : tt_stack_import_compose(arena, &request, &result, err);
    return r != TT_OK ? r : write_result(arena, options, &result, err);
}

/* clang-format off */
#define COMMON_OPTIONS                                                                             \
    CTL_OPTION(struct import_options, name, "name", 0, "NAME",                                     \
               "Name of the Stack (default: derived from the files)"),                             \
    CTL_OPTION(struct import_options, out, "out", 'o', "FILE",                                     \
               "Output file (default: standard output)"),                                          \
    CTL_OPTION(struct import_options, secrets_out, "secrets-out", 0, "FILE",                       \
               "Write the Secrets that the Stack needs to this file"),                             \
    CTL_OPTION(struct import_options, includes_secrets, "include-secrets", 0, NULL,                \
               "Put the Secrets and their values into the Stack"),                                 \
    CTL_OPTION(struct import_options, suspends, "suspend", 0, NULL,                                \
               "Suspend the Stack, so that only the sites of a Placement run it")
/* clang-format on */

static const struct ctl_option compose_options[] = {
    COMMON_OPTIONS,
    CTL_OPTION(struct import_options, env_file, "env-file", 0, "FILE",
               "Variables for interpolation (default: .env)"),
    CTL_OPTION(struct import_options, allows_outside_files, "allow-outside-files", 0, NULL,
               "Also read files outside the directory of the first file"),
    CTL_OPTION(struct import_options, images, "image", 0, "SERVICE=IMAGE",
               "Image of a service; can be repeated"),
    CTL_OPTION(struct import_options, profiles, "profile", 0, "NAME",
               "Also convert the services of a profile; can be repeated"),
    {.name = NULL},
};

static const struct ctl_option ecs_options[] = {COMMON_OPTIONS, {.name = NULL}};

const struct ctl_command ctl_import_containers_commands[] = {
    {
        .name = "import compose",
        .usage = "FILE... [OPTIONS]",
        .summary = "Convert Compose files or a Swarm stack file to a Stack.",
        .help = "Later files override earlier ones. Whatever cannot be converted is listed with\n"
                "its line on standard error, and makes the command fail. The Stack contains no\n"
                "secret values unless you pass --include-secrets.\n\n"
                "Examples:\n"
                "  tuttictl import compose compose.yaml -o shop.yaml --secrets-out secrets.yaml\n"
                "  tuttictl import compose compose.yaml prod.yaml --image web=example.com/web:1",
        .options = compose_options,
        .state = CTL_ZERO_STATE(struct import_options),
        .args_min = 1,
        .args_max = CTL_WORDS_MAX,
        .run = run_import,
    },
    {
        .name = "import ecs",
        .usage = "FILE... [OPTIONS]",
        .summary = "Convert Amazon ECS task definitions and services to a Stack.",
        .help = "Each file is the input or the output of the AWS CLI for a task definition or for\n"
                "services. Whatever cannot be converted is listed with its line on standard\n"
                "error, and makes the command fail.\n\n"
                "Examples:\n"
                "  tuttictl import ecs task-definition.json service.json -o shop.yaml",
        .options = ecs_options,
        .state = CTL_ZERO_STATE(struct import_options),
        .args_min = 1,
        .args_max = CTL_WORDS_MAX,
        .run = run_import,
    },
    {.name = NULL},
};
