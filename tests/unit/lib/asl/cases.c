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
    int r = tt_json_parse(cases->arena, line, TT_JSON_DUPLICATES_REFUSE, NULL, &doc, NULL);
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

struct play {
    struct tt_arena *arena;
    yyjson_mut_val *the_case;
    struct tt_asl_run run;
    struct tt_asl_outcome now;     /* outcome of the last step */
    struct events events;          /* events so far */
    bool is_used[256];             /* indexed like the case's tasks */
    struct tt_asl_signal *signals; /* queue of signals to deliver */
    size_t signal_first, signal_count;
    size_t submitted_count; /* TaskSubmitted events consumed from the history */
    const char *trouble;    /* failure description, or NULL */
};

static void signal_later(struct play *play, struct tt_asl_signal signal)
{
    TT_ASSERT(play->signal_count < SIGNALS_MAX);
    play->signals[play->signal_count++] = signal;
}

static struct tt_str text_of(struct play *play, yyjson_mut_val *val)
{
    struct tt_buf buf;
    tt_buf_init(&buf, 8 << 20);
    tt_json_mut_write(&buf, val);
    char *copy = tt_arena_strndup(play->arena, buf.ptr, buf.len);
    struct tt_str text = tt_str(copy, buf.len);
    tt_buf_fini(&buf);
    return text;
}

/* Returns a recorded error or cause as a string. Values recorded as JSON are serialized. */
static struct tt_str cause_of(struct play *play, yyjson_mut_val *val)
{
    return val == NULL || yyjson_mut_is_null(val) ? TT_STR_NONE
           : yyjson_mut_is_str(val)               ? tt_json_mut_str_of(val)
                                                  : text_of(play, val);
}

static bool contains(struct tt_str text, const char *part)
{
    return tt_str_find_str(text, tt_str_c(part)) >= 0;
}

/* Returns the first unused task result for `state`, or the last one if all are used. */
static yyjson_mut_val *plan_for(struct play *play, struct tt_str state)
{
    size_t i, count;
    yyjson_mut_val *plan, *last = NULL;
    yyjson_mut_arr_foreach(tt_json_member(play->the_case, TT_STR("tasks")), i, count, plan)
    {
        if (!tt_str_eq(tt_json_mut_get_str(plan, "state"), state)) {
            continue;
        }
        last = plan;
        if (i < sizeof play->is_used && !play->is_used[i]) {
            play->is_used[i] = true;
            return plan;
        }
    }
    return last;
}

/* Returns the recorded output of the next TaskSubmitted event, or "" if there is none. */
static struct tt_str submitted_with(struct play *play)
{
    size_t i, count, seen = 0;
    yyjson_mut_val *event;
    yyjson_mut_arr_foreach(tt_json_member(play->the_case, TT_STR("history")), i, count, event)
    {
        bool is_one = tt_str_eq_c(tt_json_mut_get_str(event, "type"), "TaskSubmitted");
        if (is_one && seen++ == play->submitted_count) {
            play->submitted_count++;
            return text_of(play, tt_json_mut_get(event, "taskSubmittedEventDetails.output"));
        }
    }
    return TT_STR("");
}

static void work_on(struct play *play, const struct tt_asl_task *task)
{
    yyjson_mut_val *plan = plan_for(play, task->state);
    struct tt_str outcome = tt_json_mut_get_str(plan, "outcome");
    struct tt_asl_signal signal = {.kind = TT_ASL_TASK_STARTED, .task = task->number};
    if (plan == NULL) {
        play->trouble = "an unexpected task";
        return;
    }
    signal_later(play, signal);
    if (contains(task->resource, ".waitForTaskToken") || contains(task->resource, ".sync")) {
        signal.kind = TT_ASL_TASK_SUBMITTED;
        signal.output = submitted_with(play);
        signal_later(play, signal);
    }
    if (tt_str_eq_c(outcome, "succeed")) {
        signal.kind = TT_ASL_TASK_SUCCEEDED;
        signal.output = text_of(play, tt_json_member(plan, TT_STR("output")));
        signal_later(play, signal);
    } else if (tt_str_eq_c(outcome, "fail")) {
        signal.kind = TT_ASL_TASK_FAILED;
        signal.error = cause_of(play, tt_json_member(plan, TT_STR("error")));
        signal.cause = cause_of(play, tt_json_member(plan, TT_STR("cause")));
        signal_later(play, signal);
    } /* for "timeout", no response is sent */
}

static void take_in(struct play *play)
{
    events_add(&play->events, play->now.events, play->now.event_count);
    for (size_t i = 0; i < play->now.task_count; i++) {
        work_on(play, &play->now.tasks[i]);
    }
}

static bool go_on(struct play *play)
{
    struct tt_asl_signal signal = {.kind = TT_ASL_TIME};
    bool wants_stop =
        tt_str_eq_c(tt_json_mut_get_str(play->the_case, "expected_status"), "ABORTED");
    struct tt_err err;
    tt_err_init(&err);
    if (play->signal_first < play->signal_count) {
        signal = play->signals[play->signal_first++];
    } else if (wants_stop) {
        signal.kind = TT_ASL_STOP;
    } else if (play->now.wake_ms > 0) {
        play->run.moment.now_ms = play->now.wake_ms > play->run.moment.now_ms
                                      ? play->now.wake_ms
                                      : play->run.moment.now_ms;
    } else {
        play->trouble = "it waits for nothing";
        return false;
    }
    play->run.moment.seed++;
    int r = tt_asl_step(&play->run, play->now.state, &signal, &play->now, &err);
    if (r != TT_OK && r != TT_ENOTFOUND) {
        play->trouble = tt_arena_printf(play->arena, "step: %s", tt_err_cause(&err));
        return false;
    }
    if (r == TT_OK) {
        take_in(play);
    }
    return play->trouble == NULL;
}

static const char *differs(struct play *play)
{
    yyjson_mut_val *the_case = play->the_case;
    const char *status = tt_asl_status_name(play->now.status);
    struct tt_str error = tt_json_mut_get_str(the_case, "expected_error");
    yyjson_mut_val *output = tt_json_member(the_case, TT_STR("expected_output"));
    yyjson_mut_val *types = tt_json_member(the_case, TT_STR("expected_event_types"));
    yyjson_mut_val *is_recorded = tt_json_member(the_case, TT_STR("expected_output_recorded"));
    bool is_known = !yyjson_mut_is_true(tt_json_member(the_case, TT_STR("nondeterministic"))) &&
                    !yyjson_mut_is_false(is_recorded);
    if (!tt_str_eq_c(tt_json_mut_get_str(the_case, "expected_status"), status)) {
        return tt_arena_printf(play->arena, "status %s, error %.*s: %.*s", status,
                               TT_STR_ARG(play->now.error), TT_STR_ARG(play->now.cause));
    }
    if (error.ptr != NULL && !tt_str_eq(error, play->now.error)) {
        return tt_arena_printf(play->arena, "error %.*s: %.*s", TT_STR_ARG(play->now.error),
                               TT_STR_ARG(play->now.cause));
    }
    if (play->now.status == TT_ASL_SUCCEEDED && is_known &&
        !events_same_value(play->arena, output, play->now.output)) {
        return tt_arena_printf(play->arena, "output %.*s",
                               TT_STR_ARG(text_of(play, play->now.output)));
    }
    yyjson_mut_val *history = tt_json_member(the_case, TT_STR("history"));
    return history != NULL ? events_differ(&play->events, history)
           : types != NULL ? events_differ_in_type(&play->events, types)
                           : "";
}

/* Reports whether a resource exists. An activity exists only if the case has task results. */
static bool has_resource(void *context, struct tt_str resource)
{
    return contains(resource, ":") || tt_json_member(context, TT_STR("tasks")) != NULL;
}

struct tt_str case_run(struct tt_arena *arena, yyjson_mut_val *the_case)
{
    struct play play = {.arena = arena, .the_case = the_case, .events = {.arena = arena}};
    struct tt_asl_machine *machine = NULL;
    struct tt_asl_faults faults = {.arena = arena};
    struct tt_err err;
    tt_err_init(&err);
    play.signals = tt_arena_alloc(arena, SIGNALS_MAX * sizeof *play.signals);
    struct tt_str text = text_of(&play, tt_json_member(the_case, TT_STR("definition")));
    if (tt_asl_machine_new(text, &faults, &machine, &err) != TT_OK) {
        /* Some recordings come from servers that detect invalid definitions only at run time. */
        bool is_expected =
            tt_str_eq_c(tt_json_mut_get_str(the_case, "expected_status"), "FAILED") &&
            tt_json_mut_get_str(the_case, "expected_error").ptr == NULL;
        return tt_str_c(is_expected ? ""
                                    : tt_arena_printf(arena, "invalid: %s", tt_err_cause(&err)));
    }
    play.run = (struct tt_asl_run){.machine = machine,
                                   .limits = &tt_asl_limits_default,
                                   .has_resource = has_resource,
                                   .resources = the_case,
                                   .arena = arena,
                                   .moment = {.now_ms = 1767225600000, .seed = 7}};
    play.run.begin = (struct tt_asl_begin){
        .id = TT_STR("arn:aws:states:us-east-1:111111111111:execution:machine:run"),
        .name = TT_STR("run"),
        .role = TT_STR("role"),
        .machine_id = TT_STR("arn:aws:states:us-east-1:111111111111:stateMachine:machine"),
        .machine_name = TT_STR("machine"),
        .input = text_of(&play, tt_json_member(the_case, TT_STR("input"))),
    };
    if (tt_asl_start(&play.run, &play.now, &err) != TT_OK) {
        play.trouble = tt_arena_printf(arena, "start: %s", tt_err_cause(&err));
    } else {
        take_in(&play);
    }
    for (int i = 0; i < STEPS_MAX && play.trouble == NULL && play.now.status == TT_ASL_RUNNING;
         i++) {
        (void)go_on(&play);
    }
    const char *result = play.trouble != NULL ? play.trouble : differs(&play);
    tt_asl_machine_free(machine);
    return tt_str_c(result);
}
