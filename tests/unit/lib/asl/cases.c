#include "tests/unit/lib/asl/cases.h"

#include <stdlib.h>

#include "base/file.h"
#include "tests/unit/lib/asl/events.h"

enum { STEPS_MAX = 10000, SIGNALS_MAX = 1000, FILE_SIZE_MAX = 64 << 20, ARENA_MAX = 256 << 20 };

struct cases {
    struct tt_buf text;     /* file contents */
    struct tt_str rest;     /* unread lines of text */
    struct tt_arena *arena; /* holds the current case */
};

struct cases *cases_open(const char *path)
{
    struct tt_buf text;
    if (tt_file_read(path, FILE_SIZE_MAX, &text, NULL) != TT_OK) {
        tt_buf_fini(&text);
        return NULL;
    }
    struct cases *cases = TT_NEW(struct cases);
    cases->text = text;
    cases->rest = tt_buf_view(&text);
    cases->arena = tt_arena_new(1 << 20, ARENA_MAX);
    return cases;
}

yyjson_mut_val *cases_next(struct cases *cases, struct tt_arena **ret_arena)
{
    struct tt_str line;
    yyjson_mut_doc *doc = NULL;
    if (!tt_str_cut(&cases->rest, '\n', &line) || line.len == 0) {
        return NULL;
    }
    tt_arena_reset(cases->arena);
    *ret_arena = cases->arena;
    int r = tt_json_parse(cases->arena, line, TT_JSON_DUPLICATES_REJECT, NULL, &doc, NULL);
    TT_ASSERT(r == TT_OK);
    return yyjson_mut_doc_get_root(doc);
}

void cases_close(struct cases *cases)
{
    tt_buf_fini(&cases->text);
    tt_arena_free(cases->arena);
    tt_free(cases);
}

bool case_has(yyjson_mut_val *list, const char *text)
{
    size_t i, count;
    yyjson_mut_val *item;
    yyjson_mut_arr_foreach(list, i, count, item)
    {
        if (tt_str_eq_c(tt_json_mut_str_of(item), text)) {
            return true;
        }
    }
    return false;
}

/* ---- running ---- */

struct runner {
    struct tt_arena *arena;
    yyjson_mut_val *the_case;
    struct tt_asl_run run;
    struct tt_asl_outcome now;     /* outcome of the last step */
    struct events events;          /* events so far */
    bool is_used[256];             /* indexed like the case's tasks */
    struct tt_asl_signal *signals; /* queue of signals to deliver */
    size_t signal_first, signal_count;
    size_t submitted_count; /* TaskSubmitted events consumed from the history */
    const char *failure;    /* failure description, or NULL */
};

static void queue_signal(struct runner *runner, struct tt_asl_signal signal)
{
    TT_ASSERT(runner->signal_count < SIGNALS_MAX);
    runner->signals[runner->signal_count++] = signal;
}

static struct tt_str text_of(struct runner *runner, yyjson_mut_val *val)
{
    struct tt_buf buf;
    tt_buf_init(&buf, 8 << 20);
    tt_json_mut_write(&buf, val);
    char *copy = tt_arena_strndup(runner->arena, buf.ptr, buf.len);
    struct tt_str text = tt_str(copy, buf.len);
    tt_buf_fini(&buf);
    return text;
}

/* Returns a recorded error or cause as a string. Values recorded as JSON are serialized. */
static struct tt_str cause_of(struct runner *runner, yyjson_mut_val *val)
{
    return val == NULL || yyjson_mut_is_null(val) ? TT_STR_NONE
           : yyjson_mut_is_str(val)               ? tt_json_mut_str_of(val)
                                                  : text_of(runner, val);
}

static bool contains(struct tt_str text, const char *part)
{
    return tt_str_find_str(text, tt_str_c(part)) >= 0;
}

/* Returns the first unused task result for `state`, or the last one if all are used. */
static yyjson_mut_val *result_for(struct runner *runner, struct tt_str state)
{
    size_t i, count;
    yyjson_mut_val *recorded, *last = NULL;
    yyjson_mut_arr_foreach(tt_json_member(runner->the_case, TT_STR("tasks")), i, count, recorded)
    {
        struct tt_str name = tt_json_mut_get_str(recorded, "state"); /* null: not recorded */
        if (name.ptr != NULL && !tt_str_eq(name, state)) {
            continue;
        }
        last = recorded;
        if (i < sizeof runner->is_used && !runner->is_used[i]) {
            runner->is_used[i] = true;
            return recorded;
        }
    }
    return last;
}

/* Returns the recorded output of the next TaskSubmitted event, or "" if there is none. */
static struct tt_str submitted_output(struct runner *runner)
{
    size_t i, count, seen = 0;
    yyjson_mut_val *event;
    yyjson_mut_arr_foreach(tt_json_member(runner->the_case, TT_STR("history")), i, count, event)
    {
        bool is_one = tt_str_eq_c(tt_json_mut_get_str(event, "type"), "TaskSubmitted");
        if (is_one && seen++ == runner->submitted_count) {
            runner->submitted_count++;
            return text_of(runner, tt_json_mut_get(event, "taskSubmittedEventDetails.output"));
        }
    }
    return TT_STR("");
}

static void simulate_task(struct runner *runner, const struct tt_asl_task *task)
{
    yyjson_mut_val *recorded = result_for(runner, task->state);
    struct tt_str outcome = tt_json_mut_get_str(recorded, "outcome");
    struct tt_asl_signal signal = {.kind = TT_ASL_TASK_STARTED, .task = task->number};
    if (recorded == NULL) {
        runner->failure = "an unexpected task";
        return;
    }
    queue_signal(runner, signal);
    if (contains(task->resource, ".waitForTaskToken") || contains(task->resource, ".sync")) {
        signal.kind = TT_ASL_TASK_SUBMITTED;
        signal.output = submitted_output(runner);
        queue_signal(runner, signal);
    }
    if (tt_str_eq_c(outcome, "succeed")) {
        signal.kind = TT_ASL_TASK_SUCCEEDED;
        signal.output = text_of(runner, tt_json_member(recorded, TT_STR("output")));
        queue_signal(runner, signal);
    } else if (tt_str_eq_c(outcome, "fail")) {
        signal.kind = TT_ASL_TASK_FAILED;
        signal.error = cause_of(runner, tt_json_member(recorded, TT_STR("error")));
        signal.cause = cause_of(runner, tt_json_member(recorded, TT_STR("cause")));
        queue_signal(runner, signal);
    } /* for "timeout", no response is sent */
}

static void collect_outcome(struct runner *runner)
{
    events_add(&runner->events, runner->now.events, runner->now.event_count);
    for (size_t i = 0; i < runner->now.task_count; i++) {
        simulate_task(runner, &runner->now.tasks[i]);
    }
}

static bool go_on(struct runner *runner)
{
    struct tt_asl_signal signal = {.kind = TT_ASL_TIME};
    bool wants_stop =
        tt_str_eq_c(tt_json_mut_get_str(runner->the_case, "expected_status"), "ABORTED");
    struct tt_err err;
    tt_err_init(&err);
    if (runner->signal_first < runner->signal_count) {
        signal = runner->signals[runner->signal_first++];
    } else if (wants_stop) {
        signal.kind = TT_ASL_STOP;
    } else if (runner->now.wake_ms > 0) {
        runner->run.env.now_ms = runner->now.wake_ms > runner->run.env.now_ms
                                     ? runner->now.wake_ms
                                     : runner->run.env.now_ms;
    } else {
        runner->failure = "the execution is blocked with no pending signal or timer";
        return false;
    }
    runner->run.env.seed++;
    int r = tt_asl_step(&runner->run, runner->now.state, &signal, &runner->now, &err);
    if (r != TT_OK && r != TT_ENOTFOUND) {
        runner->failure = tt_arena_printf(runner->arena, "step: %s", tt_err_cause(&err));
        return false;
    }
    if (r == TT_OK) {
        collect_outcome(runner);
    }
    return runner->failure == NULL;
}

static const char *describe_mismatch(struct runner *runner)
{
    yyjson_mut_val *the_case = runner->the_case;
    const char *status = tt_asl_status_name(runner->now.status);
    struct tt_str error = tt_json_mut_get_str(the_case, "expected_error");
    yyjson_mut_val *output = tt_json_member(the_case, TT_STR("expected_output"));
    yyjson_mut_val *types = tt_json_member(the_case, TT_STR("expected_event_types"));
    yyjson_mut_val *is_recorded = tt_json_member(the_case, TT_STR("expected_output_recorded"));
    bool is_known = !yyjson_mut_is_true(tt_json_member(the_case, TT_STR("nondeterministic"))) &&
                    !yyjson_mut_is_false(is_recorded);
    if (!tt_str_eq_c(tt_json_mut_get_str(the_case, "expected_status"), status)) {
        return tt_arena_printf(runner->arena, "status %s, error %.*s: %.*s", status,
                               TT_STR_ARG(runner->now.error), TT_STR_ARG(runner->now.cause));
    }
    if (error.ptr != NULL && !tt_str_eq(error, runner->now.error)) {
        return tt_arena_printf(runner->arena, "error %.*s: %.*s", TT_STR_ARG(runner->now.error),
                               TT_STR_ARG(runner->now.cause));
    }
    if (runner->now.status == TT_ASL_SUCCEEDED && is_known &&
        !events_same_value(runner->arena, output, runner->now.output)) {
        return tt_arena_printf(runner->arena, "output %.*s",
                               TT_STR_ARG(text_of(runner, runner->now.output)));
    }
    yyjson_mut_val *history = tt_json_member(the_case, TT_STR("history"));
    return history != NULL ? events_differ(&runner->events, history)
           : types != NULL ? events_differ_in_type(&runner->events, types)
                           : "";
}

/* Reports whether a resource exists. An activity exists only if the case has task results. */
static bool has_resource(void *context, struct tt_str resource)
{
    return contains(resource, ":") || tt_json_member(context, TT_STR("tasks")) != NULL;
}

struct tt_str case_run(struct tt_arena *arena, yyjson_mut_val *the_case)
{
    struct runner runner = {.arena = arena, .the_case = the_case, .events = {.arena = arena}};
    struct tt_asl_machine *machine = NULL;
    struct tt_asl_diagnostics diagnostics = {.arena = arena};
    struct tt_err err;
    tt_err_init(&err);
    runner.signals = tt_arena_alloc(arena, SIGNALS_MAX * sizeof *runner.signals);
    struct tt_str text = text_of(&runner, tt_json_member(the_case, TT_STR("definition")));
    if (tt_asl_machine_new(text, &diagnostics, &machine, &err) != TT_OK) {
        /* Some recordings come from servers that detect invalid definitions only at run time. */
        bool is_expected =
            tt_str_eq_c(tt_json_mut_get_str(the_case, "expected_status"), "FAILED") &&
            tt_json_mut_get_str(the_case, "expected_error").ptr == NULL;
        return tt_str_c(is_expected ? ""
                                    : tt_arena_printf(arena, "invalid: %s", tt_err_cause(&err)));
    }
    runner.run = (struct tt_asl_run){.machine = machine,
                                     .limits = &tt_asl_limits_default,
                                     .has_resource = has_resource,
                                     .resources = the_case,
                                     .arena = arena,
                                     .env = {.now_ms = 1767225600000, .seed = 7}};
    runner.run.info = (struct tt_asl_execution_info){
        .id = TT_STR("arn:aws:states:us-east-1:111111111111:execution:machine:run"),
        .name = TT_STR("run"),
        .role = TT_STR("role"),
        .machine_id = TT_STR("arn:aws:states:us-east-1:111111111111:stateMachine:machine"),
        .machine_name = TT_STR("machine"),
        .input = text_of(&runner, tt_json_member(the_case, TT_STR("input"))),
    };
    if (tt_asl_start(&runner.run, &runner.now, &err) != TT_OK) {
        runner.failure = tt_arena_printf(arena, "start: %s", tt_err_cause(&err));
    } else {
        collect_outcome(&runner);
    }
    for (int i = 0; i < STEPS_MAX && runner.failure == NULL && runner.now.status == TT_ASL_RUNNING;
         i++) {
        (void)go_on(&runner);
    }
    const char *result = runner.failure != NULL ? runner.failure : describe_mismatch(&runner);
    tt_asl_machine_free(machine);
    return tt_str_c(result);
}
