/* tuttictl workflow validate, test and create: read Amazon States Language definitions in JSON or
 * YAML. Only `create` needs a cluster.
 *
 * `test` steps through an execution as a server would. Task results are mocked on the command line,
 * and the clock jumps to the next deadline. */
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

enum { ARENA_SIZE_MAX = 256 << 20, STEPS_MAX = 100000 };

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

/* Reads a definition in JSON or YAML, and prints its errors. Initializes `text` with the JSON; the
 * caller releases it even on failure. */
static int read_definition(const char *path, struct tt_arena *arena, struct tt_buf *text,
                           struct tt_asl_machine **ret, struct tt_err *err)
{
    struct tt_asl_diagnostics diagnostics = {.arena = arena};
    struct tt_yaml_document yaml = {.root = NULL};
    struct tt_err cause;
    tt_err_init(&cause);
    int r = tt_file_read(strcmp(path, "-") == 0 ? "/dev/stdin" : path, TT_ASL_DEFINITION_SIZE_MAX,
                         text, err);
    if (r != TT_OK) {
        return r;
    }
    if (!tt_str_starts(tt_str_trim(tt_buf_view(text)), TT_STR("{")) &&
        convert_yaml(arena, text, &yaml, &cause) != TT_OK) {
        return TT_FAIL(err, TT_EINVALID, "%s:%s", path, tt_err_cause(&cause));
    }
    r = tt_asl_machine_new(tt_buf_view(text), &diagnostics, ret, err);
    for (size_t i = 0; i < diagnostics.count; i++) {
        const struct tt_asl_diagnostic *diagnostic = &diagnostics.items[i];
        size_t line = yaml.root != NULL ? yaml_line(&yaml, diagnostic->path) : diagnostic->line;
        ctl_print("%s:%zu: %.*s: %.*s\n", path, line, TT_STR_ARG(diagnostic->path),
                  TT_STR_ARG(diagnostic->message));
    }
    size_t count = diagnostics.count + diagnostics.dropped;
    return r == TT_OK
               ? TT_OK
               : TT_FAIL(err, TT_EINVALID, "%s: %zu error%s", path, count, count == 1 ? "" : "s");
}

static int run_validate(const struct ctl_args *args, struct tt_err *err)
{
    int r = TT_OK;
    for (size_t i = 0; i < args->word_count; i++) {
        TT_AUTO(tt_arena) arena = tt_arena_new(16 << 10, ARENA_SIZE_MAX);
        TT_AUTO(tt_asl_machine) machine = NULL;
        TT_AUTO_BUF struct tt_buf text = {0};
        struct tt_err cause;
        tt_err_init(&cause);
        int one = read_definition(args->words[i], arena, &text, &machine, &cause);
        if (one == TT_OK) {
            ctl_print("%s: valid\n", args->words[i]);
        } else if (r == TT_OK) {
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
    TT_AUTO(tt_asl_machine) machine = NULL;
    TT_AUTO_BUF struct tt_buf text = {0};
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
    int r = read_definition(args->words[0], arena, &text, &machine, err);
    return r != TT_OK ? r : store_machine(&call, title, options, tt_buf_view(&text), err);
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

struct test_run {
    struct tt_arena *arena;               /* owned; lasts for the whole run */
    struct tt_asl_run run;                /* context of every step */
    struct tt_asl_outcome outcome;        /* outcome of the last step */
    const struct tt_option_values *mocks; /* borrowed; the --mock values */
    bool is_used[TT_OPTION_VALUES_MAX];   /* indexed like `mocks` */
    struct tt_asl_task *pending;          /* pending tasks, in the arena */
    size_t pending_count;
    uint64_t begin_ms; /* start time of the timeline */
};

static void show_events(const struct test_run *test_run)
{
    double seconds = (double)(test_run->run.env.now_ms - test_run->begin_ms) / 1000;
    for (size_t i = 0; i < test_run->outcome.event_count; i++) {
        const struct tt_asl_event *event = &test_run->outcome.events[i];
        TT_AUTO_BUF struct tt_buf text;
        tt_buf_init(&text, 8 << 20);
        if (event->details != NULL) {
            tt_json_mut_write(&text, event->details);
        }
        ctl_print_history_event(seconds, event->id, event->type, tt_buf_view(&text));
    }
}

/* Finds the mock for a state, "STATE=JSON" or "STATE!ERROR". A state's mocks are used in order, and
 * the last one repeats. Returns false if there is none. */
static bool find_mock(struct test_run *test_run, struct tt_str state, struct tt_asl_signal *ret)
{
    size_t found = TT_OPTION_VALUES_MAX;
    for (size_t i = 0; i < test_run->mocks->count; i++) {
        struct tt_str mock_text = tt_str_c(test_run->mocks->items[i]);
        bool matches = tt_str_starts(mock_text, state) && mock_text.len > state.len &&
                       strchr("=!", mock_text.ptr[state.len]) != NULL;
        if (matches) {
            found = i;
            if (!test_run->is_used[i]) {
                break;
            }
        }
    }
    if (found == TT_OPTION_VALUES_MAX) {
        return false;
    }
    struct tt_str mock_text = tt_str_skip(tt_str_c(test_run->mocks->items[found]), state.len);
    bool is_success = mock_text.ptr[0] == '=';
    test_run->is_used[found] = true;
    ret->kind = is_success ? TT_ASL_TASK_SUCCEEDED : TT_ASL_TASK_FAILED;
    ret->output = is_success ? tt_str_skip(mock_text, 1) : TT_STR_NONE;
    ret->error = is_success ? TT_STR_NONE : tt_str_skip(mock_text, 1);
    return true;
}

static int queue_tasks(struct test_run *test_run, struct tt_err *err)
{
    size_t count = test_run->pending_count + test_run->outcome.task_count;
    struct tt_asl_task *pending = tt_arena_alloc(test_run->arena, (count + 1) * sizeof *pending);
    if (pending == NULL) {
        return TT_FAIL(err, TT_ETOOLARGE, "the execution exceeds the memory limit");
    }
    if (test_run->pending_count > 0) {
        memcpy(pending, test_run->pending, test_run->pending_count * sizeof *pending);
    }
    if (test_run->outcome.task_count > 0) {
        memcpy(pending + test_run->pending_count, test_run->outcome.tasks,
               test_run->outcome.task_count * sizeof *pending);
    }
    test_run->pending = pending;
    test_run->pending_count = count;
    return TT_OK;
}

/* Chooses the next signal: a mocked task result, or else the next deadline. Returns false if there
 * is neither. */
static bool next_signal(struct test_run *test_run, struct tt_asl_signal *ret)
{
    *ret = (struct tt_asl_signal){.kind = TT_ASL_TIME};
    for (size_t i = 0; i < test_run->pending_count; i++) {
        ret->task = test_run->pending[i].number;
        if (find_mock(test_run, test_run->pending[i].state, ret)) {
            test_run->pending[i] = test_run->pending[--test_run->pending_count];
            return true;
        }
    }
    if (test_run->outcome.wake_ms > test_run->run.env.now_ms) {
        test_run->run.env.now_ms = test_run->outcome.wake_ms;
    }
    return test_run->outcome.wake_ms > 0;
}

static int run_step(struct test_run *test_run, struct tt_err *err)
{
    struct tt_asl_signal signal;
    if (!next_signal(test_run, &signal)) {
        struct tt_str state =
            test_run->pending_count > 0 ? test_run->pending[0].state : TT_STR("?");
        return TT_FAIL(err, TT_EBADREQUEST,
                       "the task \"%.*s\" has no mocked result: use --mock '%.*s=JSON'",
                       TT_STR_ARG(state), TT_STR_ARG(state));
    }
    test_run->run.env.seed++;
    int r = tt_asl_step(&test_run->run, test_run->outcome.state, &signal, &test_run->outcome, err);
    if (r == TT_ENOTFOUND) { /* the task was aborted; the others continue */
        test_run->outcome.event_count = 0;
        test_run->outcome.task_count = 0;
        return TT_OK;
    }
    if (r == TT_OK) {
        show_events(test_run);
        r = queue_tasks(test_run, err);
    }
    return r;
}

static void show_end(const struct test_run *test_run)
{
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, 8 << 20);
    if (test_run->outcome.output != NULL) {
        tt_json_mut_write(&text, test_run->outcome.output);
    } else {
        tt_buf_printf(&text, "%.*s: %.*s", TT_STR_ARG(test_run->outcome.error),
                      TT_STR_ARG(test_run->outcome.cause));
    }
    ctl_print("%s\n", tt_asl_status_name(test_run->outcome.status));
    ctl_print_buf(&text);
    ctl_print("\n");
}

static int test_definition(const char *path, const char *input,
                           const struct tt_option_values *mocks, struct tt_err *err)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(64 << 10, ARENA_SIZE_MAX);
    TT_AUTO(tt_asl_machine) machine = NULL;
    TT_AUTO_BUF struct tt_buf text = {0};
    int r = read_definition(path, arena, &text, &machine, err);
    if (r != TT_OK) {
        return r;
    }
    uint64_t now_ms = tt_clock_wall_ms(tt_clock_real());
    struct test_run test_run = {
        .arena = arena,
        .mocks = mocks,
        .begin_ms = now_ms,
        .run = {.machine = machine,
                .info = {.id = TT_STR("test"),
                         .name = TT_STR("test"),
                         .role = TT_STR(""),
                         .machine_id = tt_str_c(path),
                         .machine_name = tt_str_c(path),
                         .input = tt_str_c(input)},
                .limits = &tt_asl_limits_default,
                .arena = arena,
                .env = {.now_ms = now_ms, .seed = tt_random_u64()}},
    };
    tt_random_bytes(test_run.run.env.secret, sizeof test_run.run.env.secret);
    r = tt_asl_start(&test_run.run, &test_run.outcome, err);
    if (r == TT_OK) {
        show_events(&test_run);
        r = queue_tasks(&test_run, err);
    }
    for (int i = 0; i < STEPS_MAX && r == TT_OK && test_run.outcome.status == TT_ASL_RUNNING; i++) {
        r = run_step(&test_run, err);
    }
    if (r == TT_OK) {
        show_end(&test_run);
    }
    return r;
}

struct test_options {
    const char *input;
    struct tt_option_values mocks;
};

static int run_test(const struct ctl_args *args, struct tt_err *err)
{
    const struct test_options *options = args->state;
    return test_definition(args->words[0], options->input, &options->mocks, err);
}

static const struct ctl_option test_options[] = {
    CTL_OPTION(struct test_options, input, "input", 'i', "JSON",
               "Input of the execution (default: {})"),
    CTL_OPTION(struct test_options, mocks, "mock", 0, "STATE=JSON",
               "Result of a task state, or STATE!ERROR for a failure; repeat for later attempts"),
    CTL_OPTION_ALIAS("answer", 'a', "mock"),
    {.name = NULL},
};

const struct ctl_command ctl_workflow_commands[] = {
    {
        .name = "workflow validate",
        .alias = "workflow check",
        .usage = "FILE…",
        .summary = "Validate Amazon States Language definitions.",
        .help = "A definition is JSON or YAML. Each error is reported with its line number. No "
                "cluster\n"
                "is required.\n\n"
                "Examples:\n"
                "  tuttictl workflow validate order.json",
        .args_min = 1,
        .args_max = CTL_WORDS_MAX,
        .run = run_validate,
    },
    {
        .name = "workflow test",
        .usage = "FILE [OPTIONS]",
        .summary = "Run a definition locally with mocked task results.",
        .help = "Waits complete immediately, and no external service is called.\n\n"
                "Examples:\n"
                "  tuttictl workflow test order.json --input '{\"total\": 40}' \\\n"
                "    --mock 'Reserve={\"hold\": \"h1\"}' --mock 'Charge!Declined'",
        .options = test_options,
        .state = CTL_STATE(struct test_options, .input = "{}"),
        .args_min = 1,
        .args_max = 1,
        .run = run_test,
    },
    {.name = NULL},
};
