/* tuttictl workflow validate, test and create: read Amazon States Language definitions in JSON or
 * YAML. Only `create` needs a cluster.
 *
 * `validate` and `test` print a result that the server computes, because its version decides what a
 * definition means. Without a result from a server, they compute it with the same function. */
#include "base/clock.h"
#include "base/file.h"
#include "base/json.h"
#include "base/rng.h"
#include "ctl/common/command.h"
#include "ctl/common/output.h"
#include "ctl/workflow/workflow.h"
#include "lib/asl/asl.h"
#include "lib/json/json.h"
#include "lib/yaml/yaml.h"
#include "model/kinds/workflow/lookup.h"
#include "model/view/workflow/definition.h"

enum {
    ARENA_SIZE_MAX = 256 << 20,
    RESULT_SIZE_MAX = 128 << 20,
    STEPS_MAX = 100000,
    SERVER_TIMEOUT_MS = 1000
};

/* Returns the line of the YAML value at `path`, such as "/States/Pay/Next", or of its nearest
 * ancestor. */
static size_t yaml_line(const struct tt_yaml_document *document, struct tt_str path)
{
    yyjson_mut_val *val = NULL;
    for (size_t size = path.len; size > 0 && val == NULL; size--) {
        if (size == path.len || path.ptr[size] == '/') {
            val = yyjson_mut_ptr_getn(document->root, path.ptr, size);
        }
    }
    for (size_t i = 0; i < document->mark_count; i++) {
        if (document->marks[i].val == val) {
            return document->marks[i].line;
        }
    }
    return document->line;
}

/* Replaces the YAML in `text` with the equivalent JSON. */
static int convert_yaml(struct tt_arena *arena, struct tt_buf *text, struct tt_yaml_document *ret,
                        struct tt_err *err)
{
    const char *copy = tt_arena_printf(arena, "%.*s", TT_STR_ARG(tt_buf_view(text)));
    TT_AUTO(tt_yaml) yaml = tt_yaml_new(arena, tt_str_c(copy));
    struct tt_yaml_document next = {.root = NULL};
    int r = tt_yaml_next(yaml, ret, err);
    if (r == TT_OK && ret->root != NULL) {
        r = tt_yaml_next(yaml, &next, err);
    }
    if (r != TT_OK) {
        return r;
    }
    if (ret->root == NULL || (next.root != NULL && !yyjson_mut_is_null(next.root))) {
        return TT_FAIL(err, TT_EINVALID, "%u: the file must contain exactly one definition",
                       next.root != NULL ? next.line : 1);
    }
    if (tt_json_mut_get(ret->root, "apiVersion") != NULL) {
        return TT_FAIL(err, TT_EINVALID,
                       "%u: this is a manifest, not a definition; use \"tuttictl apply -f\"",
                       ret->line);
    }
    tt_buf_reset(text);
    tt_json_mut_write(text, ret->root);
    return tt_buf_ok(text) ? TT_OK : TT_FAIL(err, TT_ETOOLARGE, "1: the definition is too large");
}

/* ---- computing a result ---- */

/* One definition file and the request about it. */
struct job {
    const char *path;
    struct tt_arena *arena;
    struct ctl_session *session;  /* borrowed; NULL: compute the result locally */
    struct tt_buf text;           /* the definition as JSON */
    struct tt_yaml_document yaml; /* root is NULL for a JSON file */
    struct tt_buf request;
    struct tt_json_writer w; /* the open object of `request` */
    yyjson_val *result;
};

static void job_fini(struct job *job)
{
    tt_buf_fini(&job->text);
    tt_buf_fini(&job->request);
    tt_arena_free(job->arena);
}
#define AUTO_JOB __attribute__((cleanup(job_fini)))

/* Reads the definition at job->path, in JSON or YAML, and begins the request. */
static int job_begin(struct job *job, struct tt_err *err)
{
    struct tt_err cause;
    tt_err_init(&cause);
    job->arena = tt_arena_new(64 << 10, 4 * (size_t)ARENA_SIZE_MAX);
    int r = tt_file_read(strcmp(job->path, "-") == 0 ? "/dev/stdin" : job->path,
                         TT_ASL_DEFINITION_SIZE_MAX, &job->text, err);
    if (r != TT_OK) {
        return r;
    }
    if (!tt_str_starts(tt_str_trim(tt_buf_view(&job->text)), TT_STR("{")) &&
        convert_yaml(job->arena, &job->text, &job->yaml, &cause) != TT_OK) {
        return TT_FAIL(err, TT_EINVALID, "%s:%s", job->path, tt_err_cause(&cause));
    }
    tt_buf_init(&job->request, 16 * (size_t)TT_ASL_DEFINITION_SIZE_MAX);
    tt_json_begin(&job->w, &job->request);
    tt_json_object(&job->w, NULL);
    tt_json_str(&job->w, "definition", tt_buf_view(&job->text));
    return TT_OK;
}

static int compute_locally(struct job *job, bool is_test, struct tt_buf *out, struct tt_err *err)
{
    yyjson_doc *doc = NULL;
    int r = tt_json_read_large(job->arena, tt_buf_view(&job->request), RESULT_SIZE_MAX, &doc, err);
    if (r != TT_OK) {
        return r;
    }
    struct tt_definition_call call = {
        .arena = job->arena,
        .request = yyjson_doc_get_root(doc),
        .env = {.now_ms = tt_clock_wall_ms(tt_clock_real()), .seed = tt_random_u64()},
        .steps_max = STEPS_MAX,
        .budget = SIZE_MAX,
        .events_size_max = RESULT_SIZE_MAX / 2};
    tt_random_bytes(call.env.secret, sizeof call.env.secret);
    return is_test ? tt_definition_test(&call, out, err) : tt_definition_validate(&call, out, err);
}

/* Sets job->result from the server's response. Computes it locally if the server is unreachable,
 * predates the route or refuses, as it does for a long test. */
static int job_compute(struct job *job, bool is_test, struct tt_err *err)
{
    CTL_AUTO_RESPONSE struct ctl_response response = {0};
    TT_AUTO_BUF struct tt_buf local;
    struct tt_err ignored;
    yyjson_doc *doc = NULL;
    tt_err_init(&ignored);
    tt_buf_init(&local, RESULT_SIZE_MAX);
    tt_json_object_end(&job->w);
    const struct ctl_request request = {
        .method = "POST",
        .path = tt_str_c(is_test ? TT_DEFINITION_TEST_PATH : TT_DEFINITION_VALIDATE_PATH),
        .body = tt_buf_view(&job->request),
        .timeout_ms = SERVER_TIMEOUT_MS};
    bool is_served =
        job->session != NULL && ctl_send(job->session, &request, &response, &ignored) == TT_OK;
    if (response.status == 0) {
        job->session = NULL;
    }
    int r = is_served ? TT_OK : compute_locally(job, is_test, &local, err);
    if (r != TT_OK) {
        return r;
    }
    r = tt_json_read_large(job->arena, tt_buf_view(is_served ? &response.body : &local),
                           RESULT_SIZE_MAX, &doc, err);
    job->result = yyjson_doc_get_root(doc);
    return r;
}

static void print_json(yyjson_val *value)
{
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, RESULT_SIZE_MAX);
    ctl_write_compact_json(&text, value);
    ctl_print_buf(&text);
    ctl_print("\n");
}

/* Completes the request and prints the result as JSON, or else its diagnostics. Returns TT_EINVALID
 * if there are any. */
static int job_run(struct job *job, bool is_test, bool is_json, struct tt_err *err)
{
    size_t i, count;
    yyjson_val *item;
    int r = job_compute(job, is_test, err);
    if (r != TT_OK) {
        return r;
    }
    yyjson_arr_foreach(yyjson_obj_get(job->result, "diagnostics"), i, count, item)
    {
        struct tt_str where = tt_json_get_str(item, "path");
        size_t line = job->yaml.root != NULL ? yaml_line(&job->yaml, where)
                                             : (size_t)tt_json_get_i64(item, "line", 1);
        const char *digits = tt_arena_printf(job->arena, "%zu", line);
        if (digits != NULL) { /* the numbers of a parsed document are raw text */
            (void)yyjson_set_raw(yyjson_obj_get(item, "line"), digits, strlen(digits));
        }
        if (!is_json) {
            ctl_print("%s:%zu: %.*s: %.*s\n", job->path, line, TT_STR_ARG(where),
                      TT_STR_ARG(tt_json_get_str(item, "message")));
        }
    }
    if (is_json) {
        print_json(job->result);
    }
    long long errors = tt_json_get_i64(job->result, "errorCount", 0);
    return errors == 0 ? TT_OK
                       : TT_FAIL(err, TT_EINVALID, "%s: %lld error%s", job->path, errors,
                                 errors == 1 ? "" : "s");
}

static int validate_file(struct job *job, bool is_json, struct tt_err *err)
{
    int r = job_begin(job, err);
    return r != TT_OK ? r : job_run(job, false, is_json, err);
}

struct check_options {
    const char *format;
    bool is_local;
    const char *input;
    struct tt_option_values mocks;
};

/* Checks the options, and sets *ret_session if a cluster is configured and may be used. */
static int prepare(const struct ctl_args *args, struct ctl_session **ret_session,
                   struct tt_err *err)
{
    const struct check_options *options = args->state;
    struct tt_err ignored;
    tt_err_init(&ignored);
    if (strcmp(options->format, "text") != 0 && strcmp(options->format, "json") != 0) {
        return TT_FAIL(err, TT_EBADREQUEST, "--output must be text or json");
    }
    if (!options->is_local && ctl_session_open(&args->common, ret_session, &ignored) != TT_OK) {
        *ret_session = NULL;
    }
    return TT_OK;
}

static int run_validate(const struct ctl_args *args, struct tt_err *err)
{
    const struct check_options *options = args->state;
    TT_AUTO(ctl_session) session = NULL;
    bool is_json = strcmp(options->format, "json") == 0;
    int r = prepare(args, &session, err);
    if (r != TT_OK) {
        return r;
    }
    struct ctl_session *reachable = session;
    for (size_t i = 0; i < args->word_count; i++) {
        AUTO_JOB struct job job = {.path = args->words[i], .session = reachable};
        struct tt_err cause;
        tt_err_init(&cause);
        int one = validate_file(&job, is_json, &cause);
        reachable = job.session;
        if (one == TT_OK && !is_json) {
            ctl_print("%s: valid\n", args->words[i]);
        } else if (one != TT_OK && r == TT_OK) {
            *err = cause;
            r = one;
        }
    }
    return r;
}

/* ---- workflow create ---- */

struct create_options {
    const char *name, *type;
    bool may_update;
};

/* Returns the base name without extensions: "order" for "flows/order.asl.yaml". */
static char *name_of_file(const char *path)
{
    const char *base = strrchr(path, '/') != NULL ? strrchr(path, '/') + 1 : path;
    return tt_xstrndup(base, strcspn(base, "."));
}

/* `title` is the name that the user chose, which may not be a valid object name. */
static int store_machine(struct ctl_call *call, const char *title,
                         const struct create_options *options, struct tt_str definition,
                         struct tt_err *err)
{
    CTL_AUTO_RESPONSE struct ctl_response response = {0};
    TT_AUTO_BUF struct tt_buf path;
    TT_AUTO_BUF struct tt_buf body;
    struct tt_json_writer w;
    ctl_call_path(call, "statemachines", &path);
    tt_buf_init(&body, 8 * (size_t)TT_ASL_DEFINITION_SIZE_MAX);
    tt_json_begin(&w, &body);
    tt_json_object(&w, NULL);
    tt_json_object(&w, "metadata");
    tt_json_c(&w, "name", call->name);
    tt_json_object_end(&w);
    tt_json_object(&w, "spec");
    tt_json_str(&w, "definition", definition);
    if (strcmp(title, call->name) != 0) {
        tt_json_c(&w, "title", title);
    }
    if (options->type != NULL) {
        tt_json_c(&w, "type", options->type);
    }
    tt_json_object_end(&w);
    tt_json_object_end(&w);
    const struct ctl_request request = {
        .method = "POST", .path = tt_buf_view(&path), .body = tt_buf_view(&body)};
    int r = ctl_send(call->session, &request, &response, err);
    bool exists = r == TT_EEXISTS;
    if (exists && !options->may_update) {
        return TT_WRAP(err, r, "use --update to replace the definition");
    }
    if (exists) {
        tt_err_init(err);
        r = ctl_call_patch(call, "statemachines", "", tt_buf_view(&body), err);
    }
    if (r == TT_OK) {
        ctl_print("statemachine.workflow.tutti.dev/%s %s\n", call->name,
                  exists ? "configured" : "created");
    }
    return r;
}

static int run_create(const struct ctl_args *args, struct tt_err *err)
{
    const struct create_options *options = args->state;
    TT_AUTO(tt_arena) arena = tt_arena_new(16 << 10, ARENA_SIZE_MAX);
    AUTO_JOB struct job job = {.path = args->words[0]};
    TT_AUTO_FREE char *name = name_of_file(args->words[0]);
    const char *title = options->name != NULL ? options->name : name;
    struct tt_str stored = tt_workflow_object_name(arena, tt_str_c(title), TT_STR(""));
    struct ctl_call call = {.session = args->session,
                            .name =
                                tt_workflow_is_object_name(tt_str_c(title)) ? title : stored.ptr};
    if (title[0] == '\0' || strpbrk(title, ":/ ") != NULL) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "the name must not be empty or contain a colon, a slash or a space");
    }
    if (strcmp(title, "-") == 0) {
        return TT_FAIL(err, TT_EBADREQUEST, "--name is required with standard input");
    }
    int r = validate_file(&job, false, err);
    return r != TT_OK ? r : store_machine(&call, title, options, tt_buf_view(&job.text), err);
}

static const struct ctl_option create_options[] = {
    CTL_OPTION(struct create_options, name, "name", 0, "NAME",
               "Name of the state machine (default: the file name without its extensions)"),
    CTL_OPTION(struct create_options, type, "type", 0, "TYPE", "Standard (default) or Express"),
    CTL_OPTION(struct create_options, may_update, "update", 0, NULL,
               "Replace the definition if the state machine exists"),
    {.name = NULL},
};

const struct ctl_command ctl_workflow_create_commands[] = {
    {
        .name = "workflow create",
        .usage = "FILE [OPTIONS]",
        .summary = "Create a state machine from a definition in JSON or YAML.",
        .help = "The definition is validated first. Use - to read it from standard input.\n\n"
                "Examples:\n"
                "  tuttictl workflow create order.yaml\n"
                "  tuttictl workflow create order-v2.json --name order --update",
        .options = create_options,
        .state = CTL_ZERO_STATE(struct create_options),
        .args_min = 1,
        .args_max = 1,
        .needs_session = true,
        .run = run_create,
    },
    {.name = NULL},
};

/* ---- workflow test ---- */

/* Writes the mocks "STATE=JSON" and "STATE!ERROR". A state's name may contain either separator, so
 * each prefix that the definition mentions is a candidate; the others match no task. */
static void write_mocks(struct job *job, const struct tt_option_values *mocks)
{
    tt_json_array(&job->w, "mocks");
    for (size_t i = 0; i < mocks->count; i++) {
        const char *text = mocks->items[i], *first = strpbrk(text, "=!");
        for (const char *at = first; at != NULL; at = strpbrk(at + 1, "=!")) {
            struct tt_str state = tt_str(text, (size_t)(at - text));
            if (at == first || tt_str_find_str(tt_buf_view(&job->text), state) >= 0) {
                tt_json_object(&job->w, NULL);
                tt_json_str(&job->w, "state", state);
                tt_json_c(&job->w, *at == '=' ? "output" : "error", at + 1);
                tt_json_object_end(&job->w);
            }
        }
    }
    tt_json_array_end(&job->w);
}

static void print_test(yyjson_val *result)
{
    size_t i, count;
    yyjson_val *event;
    int64_t start_ms = tt_json_get_i64(result, "startTimeMs", 0);
    yyjson_arr_foreach(yyjson_obj_get(result, "events"), i, count, event)
    {
        TT_AUTO_BUF struct tt_buf text;
        tt_buf_init(&text, 8 << 20);
        if (yyjson_obj_get(event, "details") != NULL) {
            tt_json_write(&text, yyjson_obj_get(event, "details"));
        }
        ctl_print_history_event((double)(tt_json_get_i64(event, "timeMs", 0) - start_ms) / 1000,
                                (uint64_t)tt_json_get_i64(event, "id", 0),
                                tt_json_get_str(event, "type").ptr, tt_buf_view(&text));
    }
    if (yyjson_obj_get(result, "missingMock") != NULL) {
        return;
    }
    ctl_print("%.*s\n", TT_STR_ARG(tt_json_get_str(result, "status")));
    if (yyjson_obj_get(result, "output") != NULL) {
        print_json(yyjson_obj_get(result, "output"));
    } else {
        ctl_print_failure(tt_json_get_str(result, "error"), tt_json_get_str(result, "cause"));
    }
}

static int run_test(const struct ctl_args *args, struct tt_err *err)
{
    const struct check_options *options = args->state;
    TT_AUTO(ctl_session) session = NULL;
    bool is_json = strcmp(options->format, "json") == 0;
    int r = prepare(args, &session, err);
    if (r != TT_OK) {
        return r;
    }
    AUTO_JOB struct job job = {.path = args->words[0], .session = session};
    r = job_begin(&job, err);
    if (r != TT_OK) {
        return r;
    }
    tt_json_c(&job.w, "name", job.path);
    tt_json_c(&job.w, "input", options->input);
    write_mocks(&job, &options->mocks);
    r = job_run(&job, true, is_json, err);
    if (r == TT_OK && !is_json) {
        print_test(job.result);
    }
    struct tt_str state = tt_json_get_str(job.result, "missingMock");
    return r != TT_OK || yyjson_obj_get(job.result, "missingMock") == NULL
               ? r
               : TT_FAIL(err, TT_EBADREQUEST,
                         "the task \"%.*s\" has no mocked result: use --mock '%.*s=JSON'",
                         TT_STR_ARG(state), TT_STR_ARG(state));
}

#define CHECK_OPTIONS                                                                              \
    CTL_OPTION(struct check_options, format, "output", 'o', "FORMAT",                              \
               "Output format: text or json (default: text)"),                                     \
        CTL_OPTION(struct check_options, is_local, "local", 0, NULL,                               \
                   "Do not send the definition to the cluster")

static const struct ctl_option validate_options[] = {CHECK_OPTIONS, {.name = NULL}};

static const struct ctl_option test_options[] = {
    CTL_OPTION(struct check_options, input, "input", 'i', "JSON",
               "Input of the execution (default: {})"),
    CTL_OPTION(struct check_options, mocks, "mock", 0, "STATE=JSON",
               "Result of a task state, or STATE!ERROR for a failure; repeat for later attempts"),
    CTL_OPTION_ALIAS("answer", 'a', "mock"),
    CHECK_OPTIONS,
    {.name = NULL},
};

const struct ctl_command ctl_workflow_commands[] = {
    {
        .name = "workflow validate",
        .alias = "workflow check",
        .usage = "FILE…",
        .summary = "Validate Amazon States Language definitions.",
        .help = "A definition is JSON or YAML. Each error is reported with its line number.\n"
                "The cluster validates the definition if it is reachable, but none is required.\n\n"
                "Examples:\n"
                "  tuttictl workflow validate order.json",
        .options = validate_options,
        .state = CTL_STATE(struct check_options, .format = "text"),
        .args_min = 1,
        .args_max = CTL_WORDS_MAX,
        .has_connection_options = true,
        .run = run_validate,
    },
    {
        .name = "workflow test",
        .usage = "FILE [OPTIONS]",
        .summary = "Run a definition with mocked task results.",
        .help = "Waits complete immediately, and no external service is called. The cluster\n"
                "runs the test if it is reachable, but none is required.\n\n"
                "Examples:\n"
                "  tuttictl workflow test order.json --input '{\"total\": 40}' \\\n"
                "    --mock 'Reserve={\"hold\": \"h1\"}' --mock 'Charge!Declined'",
        .options = test_options,
        .state = CTL_STATE(struct check_options, .format = "text", .input = "{}"),
        .has_connection_options = true,
        .args_min = 1,
        .args_max = 1,
        .run = run_test,
    },
    {.name = NULL},
};
