/* tuttictl workflow validate and test: validate and run Amazon States Language definitions locally,
 * without a cluster.
 *
 * `test` steps through an execution as a server would. Task results are mocked on the command line,
 * and the clock jumps to the next deadline. */
#include "base/clock.h"
#include "base/file.h"
#include "base/rng.h"
#include "ctl/common/command.h"
#include "ctl/common/output.h"
#include "ctl/workflow/workflow.h"
#include "lib/asl/asl.h"
#include "lib/json/json.h"

enum { ARENA_SIZE_MAX = 256 << 20, STEPS_MAX = 100000 };

static int read_definition(const char *path, struct tt_arena *arena, struct tt_asl_machine **ret,
                           struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf text;
    struct tt_asl_diagnostics diagnostics = {.arena = arena};
    int r = tt_file_read(path, TT_ASL_DEFINITION_SIZE_MAX, &text, err);
    if (r != TT_OK) {
        return r;
    }
    r = tt_asl_machine_new(tt_buf_view(&text), &diagnostics, ret, err);
    for (size_t i = 0; i < diagnostics.count; i++) {
        const struct tt_asl_diagnostic *diagnostic = &diagnostics.items[i];
        ctl_print("%s:%zu: %.*s: %.*s\n", path, diagnostic->line, TT_STR_ARG(diagnostic->path),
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
        struct tt_err cause;
        tt_err_init(&cause);
        int one = read_definition(args->words[i], arena, &machine, &cause);
        if (one == TT_OK) {
            ctl_print("%s: valid\n", args->words[i]);
        } else if (r == TT_OK) {
            *err = cause;
            r = one;
        }
    }
    return r;
}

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
    int r = read_definition(path, arena, &machine, err);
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
        .help = "Each error is reported with its line number. No cluster is required.\n\n"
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
