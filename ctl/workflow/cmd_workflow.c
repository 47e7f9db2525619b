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
    struct tt_asl_faults faults = {.arena = arena};
    int r = tt_file_read(path, TT_ASL_DEFINITION_SIZE_MAX, &text, err);
    if (r != TT_OK) {
        return r;
    }
    r = tt_asl_machine_new(tt_buf_view(&text), &faults, ret, err);
    for (size_t i = 0; i < faults.count; i++) {
        const struct tt_asl_fault *fault = &faults.items[i];
        ctl_print("%s:%zu: %.*s: %.*s\n", path, fault->line, TT_STR_ARG(fault->place),
                  TT_STR_ARG(fault->message));
    }
    size_t count = faults.count + faults.dropped;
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
        struct tt_err why;
        tt_err_init(&why);
        int one = read_definition(args->words[i], arena, &machine, &why);
        if (one == TT_OK) {
            ctl_print("%s: good\n", args->words[i]);
        } else if (r == TT_OK) {
            *err = why;
            r = one;
        }
    }
    return r;
}

/* ---- workflow test ---- */

struct trial {
    struct tt_arena *arena;                 /* owned; lasts for the whole run */
    struct tt_asl_run run;                  /* context of every step */
    struct tt_asl_outcome now;              /* outcome of the last step */
    const struct tt_option_values *answers; /* borrowed; the --mock values */
    bool is_used[TT_OPTION_VALUES_MAX];     /* indexed like `mocks` */
    struct tt_asl_task *open;               /* pending tasks, in the arena */
    size_t open_count;
    uint64_t begin_ms;                      /* start time of the timeline */
};

static void show_events(const struct trial *trial)
{
    double seconds = (double)(trial->run.moment.now_ms - trial->begin_ms) / 1000;
    for (size_t i = 0; i < trial->now.event_count; i++) {
        const struct tt_asl_event *event = &trial->now.events[i];
        TT_AUTO_BUF struct tt_buf text;
        tt_buf_init(&text, 8 << 20);
        if (event->details != NULL) {
            tt_json_mut_write(&text, event->details);
        }
        ctl_print_happening(seconds, event->id, event->type, tt_buf_view(&text));
    }
}

/* Finds the mock for a state, "STATE=JSON" or "STATE!ERROR". A state's mocks are used in order, and
 * the last one repeats. Returns false if there is none. */
static bool find_answer(struct trial *trial, struct tt_str state, struct tt_asl_signal *ret)
{
    size_t found = TT_OPTION_VALUES_MAX;
    for (size_t i = 0; i < trial->answers->count; i++) {
        struct tt_str answer = tt_str_c(trial->answers->items[i]);
        bool is_his = tt_str_starts(answer, state) && answer.len > state.len &&
                      strchr("=!", answer.ptr[state.len]) != NULL;
        if (is_his) {
            found = i;
            if (!trial->is_used[i]) {
                break;
            }
        }
    }
    if (found == TT_OPTION_VALUES_MAX) {
        return false;
    }
    struct tt_str answer = tt_str_skip(tt_str_c(trial->answers->items[found]), state.len);
    bool is_good = answer.ptr[0] == '=';
    trial->is_used[found] = true;
    ret->kind = is_good ? TT_ASL_TASK_SUCCEEDED : TT_ASL_TASK_FAILED;
    ret->output = is_good ? tt_str_skip(answer, 1) : TT_STR_NONE;
    ret->error = is_good ? TT_STR_NONE : tt_str_skip(answer, 1);
    return true;
}

static int take_tasks(struct trial *trial, struct tt_err *err)
{
    size_t count = trial->open_count + trial->now.task_count;
    struct tt_asl_task *open = tt_arena_alloc(trial->arena, (count + 1) * sizeof *open);
    if (open == NULL) {
        return TT_FAIL(err, TT_ETOOLARGE, "the execution exceeds the memory limit");
    }
    if (trial->open_count > 0) {
        memcpy(open, trial->open, trial->open_count * sizeof *open);
    }
    if (trial->now.task_count > 0) {
        memcpy(open + trial->open_count, trial->now.tasks, trial->now.task_count * sizeof *open);
    }
    trial->open = open;
    trial->open_count = count;
    return TT_OK;
}

/* Chooses the next signal: a mocked task result, or else the next deadline. Returns false if there
 * is neither. */
static bool next_signal(struct trial *trial, struct tt_asl_signal *ret)
{
    *ret = (struct tt_asl_signal){.kind = TT_ASL_TIME};
    for (size_t i = 0; i < trial->open_count; i++) {
        ret->task = trial->open[i].number;
        if (find_answer(trial, trial->open[i].state, ret)) {
            trial->open[i] = trial->open[--trial->open_count];
            return true;
        }
    }
    if (trial->now.wake_ms > trial->run.moment.now_ms) {
        trial->run.moment.now_ms = trial->now.wake_ms;
    }
    return trial->now.wake_ms > 0;
}

static int go_on(struct trial *trial, struct tt_err *err)
{
    struct tt_asl_signal signal;
    if (!next_signal(trial, &signal)) {
        struct tt_str state = trial->open_count > 0 ? trial->open[0].state : TT_STR("?");
        return TT_FAIL(err, TT_EBADREQUEST,
                       "the task \"%.*s\" has no mocked result: use --mock '%.*s=JSON'",
                       TT_STR_ARG(state), TT_STR_ARG(state));
    }
    trial->run.moment.seed++;
    int r = tt_asl_step(&trial->run, trial->now.state, &signal, &trial->now, err);
    if (r == TT_ENOTFOUND) { /* the task was aborted; the others continue */
        trial->now.event_count = 0;
        trial->now.task_count = 0;
        return TT_OK;
    }
    if (r == TT_OK) {
        show_events(trial);
        r = take_tasks(trial, err);
    }
    return r;
}

static void show_end(const struct trial *trial)
{
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, 8 << 20);
    if (trial->now.output != NULL) {
        tt_json_mut_write(&text, trial->now.output);
    } else {
        tt_buf_printf(&text, "%.*s: %.*s", TT_STR_ARG(trial->now.error),
                      TT_STR_ARG(trial->now.cause));
    }
    ctl_print("%s\n", tt_asl_status_name(trial->now.status));
    ctl_print_buf(&text);
    ctl_print("\n");
}

static int try_out(const char *path, const char *input, const struct tt_option_values *answers,
                   struct tt_err *err)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(64 << 10, ARENA_SIZE_MAX);
    TT_AUTO(tt_asl_machine) machine = NULL;
    int r = read_definition(path, arena, &machine, err);
    if (r != TT_OK) {
        return r;
    }
    uint64_t now_ms = tt_clock_wall_ms(tt_clock_real());
    struct trial trial = {
        .arena = arena,
        .answers = answers,
        .begin_ms = now_ms,
        .run = {.machine = machine,
                .begin = {.id = TT_STR("test"),
                          .name = TT_STR("test"),
                          .role = TT_STR(""),
                          .machine_id = tt_str_c(path),
                          .machine_name = tt_str_c(path),
                          .input = tt_str_c(input)},
                .limits = &tt_asl_limits_default,
                .arena = arena,
                .moment = {.now_ms = now_ms, .seed = tt_random_u64()}},
    };
    tt_random_bytes(trial.run.moment.secret, sizeof trial.run.moment.secret);
    r = tt_asl_start(&trial.run, &trial.now, err);
    if (r == TT_OK) {
        show_events(&trial);
        r = take_tasks(&trial, err);
    }
    for (int i = 0; i < STEPS_MAX && r == TT_OK && trial.now.status == TT_ASL_RUNNING; i++) {
        r = go_on(&trial, err);
    }
    if (r == TT_OK) {
        show_end(&trial);
    }
    return r;
}

struct test_options {
    const char *input;
    struct tt_option_values answers;
};

static int run_test(const struct ctl_args *args, struct tt_err *err)
{
    const struct test_options *options = args->state;
    return try_out(args->words[0], options->input, &options->answers, err);
}

static const struct ctl_option test_options[] = {
    CTL_OPTION(struct test_options, input, "input", 'i', "JSON",
               "Input of the execution (default: {})"),
    CTL_OPTION(struct test_options, answers, "mock", 0, "STATE=JSON",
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
