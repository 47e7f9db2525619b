/* TestState runs a single state. Its task's result is either mocked or obtained by executing the
 * task (test_state_task.c).
 * The state is wrapped in its own state machine, in which every successor is a Succeed state. The
 * interpreter also computes the inspection data: each stage, such as InputPath, runs as a Pass
 * state with only that field. */
#include "api/stepfunctions/test_state.h"

#include <stdio.h>

/* ---- running a state ---- */

static bool add_target(yyjson_mut_doc *doc, yyjson_mut_val *states, yyjson_mut_val *name)
{
    struct tt_str text = tt_json_mut_str_of(name);
    return text.len == 0 || tt_json_member(states, text) != NULL ||
           tt_json_put(doc, states, text, TT_JSON_BUILD(doc, "{Type: %}", TT_IN("Succeed")));
}

static bool add_targets(yyjson_mut_doc *doc, yyjson_mut_val *states, yyjson_mut_val *state)
{
    static const char *const lists[] = {"Choices", "Catch"};
    size_t i, count;
    yyjson_mut_val *item;
    bool is_good = add_target(doc, states, tt_json_member(state, TT_STR("Next"))) &&
                   add_target(doc, states, tt_json_member(state, TT_STR("Default")));
    for (size_t l = 0; l < 2; l++) {
        yyjson_mut_arr_foreach(tt_json_member(state, tt_str_c(lists[l])), i, count, item)
        {
            is_good = is_good && add_target(doc, states, tt_json_member(item, TT_STR("Next")));
        }
    }
    return is_good;
}

struct tt_str trial_text(const struct states_call *call, yyjson_mut_val *value)
{
    struct tt_buf *text = &call->rq->worker->text;
    tt_buf_reset(text);
    tt_json_mut_write(text, value);
    char *copy = tt_buf_ok(text) ? tt_arena_strndup(call->arena, text->ptr, text->len) : NULL;
    return tt_str(copy, copy != NULL ? text->len : 0);
}

/* Builds the state machine that wraps a state. Returns NULL if the state is invalid or memory runs
 * out. */
static struct tt_asl_machine *machine_of(const struct states_call *call, struct tt_str name,
                                         yyjson_mut_val *state, struct tt_asl_faults *faults)
{
    yyjson_mut_doc *doc = call->doc;
    struct tt_asl_machine *machine = NULL;
    yyjson_mut_val *states = yyjson_mut_obj(doc);
    yyjson_mut_val *root = NULL;
    if (tt_json_put(doc, states, name, tt_json_copy(doc, state)) &&
        add_targets(doc, states, state)) {
        root = TT_JSON_BUILD(doc, "{StartAt: %, States: %}", TT_IN(name), TT_IN(states));
    }
    *faults = (struct tt_asl_faults){.arena = call->arena};
    int r = root != NULL ? tt_asl_machine_new(trial_text(call, root), faults, &machine, NULL)
                         : TT_ETOOLARGE;
    return r == TT_OK ? machine : NULL;
}

static struct tt_asl_run run_with(const struct states_call *call,
                                  const struct tt_asl_machine *machine, struct tt_str input)
{
    struct tt_str title = TT_STR("test");
    struct tt_asl_run run = {
        .machine = machine,
        .begin = {.id = tt_execution_arn(call->arena, title, title),
                  .name = title,
                  .role = states_text(call, "roleArn"),
                  .machine_id = tt_workflow_arn(call->arena, "stateMachine", title),
                  .machine_name = title,
                  .input = input},
        .limits = &tt_asl_limits_default,
        .arena = call->arena,
        .moment = {.now_ms = tt_clock_wall_ms(call->rq->worker->api->config.clock)}};
    run.context = trial_given(call, "context");
    run.variables = trial_given(call, "variables");
    api_worker_random(call->rq->worker, &run.moment.seed, sizeof run.moment.seed);
    api_worker_random(call->rq->worker, run.moment.secret, sizeof run.moment.secret);
    return run;
}

/* Records the first exit event, which belongs to the tested state, and the entry event that follows
 * it. */
static void take_events(struct trial *trial)
{
    for (size_t i = 0; i < trial->now.event_count; i++) {
        const struct tt_asl_event *event = &trial->now.events[i];
        struct tt_str type = tt_str_c(event->type);
        if (trial->exit == NULL && tt_str_ends(type, TT_STR("StateExited"))) {
            trial->exit = event;
        } else if (trial->exit != NULL && trial->next == NULL &&
                   tt_str_ends(type, TT_STR("StateEntered"))) {
            trial->next = event;
        }
    }
}

static int step(struct trial *trial, struct tt_asl_run *run, const struct tt_asl_signal *signal,
                struct tt_err *err)
{
    int r = tt_asl_step(run, trial->now.state, signal, &trial->now, err);
    if (r == TT_OK) {
        take_events(trial);
    }
    return r;
}

static int wait(struct trial *trial, struct tt_asl_run *run, struct tt_err *err)
{
    const struct tt_asl_signal signal = {.kind = TT_ASL_TIME};
    run->moment.now_ms = trial->now.wake_ms; /* advance the simulated clock */
    trial->tried_ms = run->moment.now_ms;
    return step(trial, run, &signal, err);
}

static int answer(struct trial *trial, struct tt_asl_run *run, struct tt_err *err)
{
    bool has_failed =
        yyjson_obj_get(trial->mock, "errorOutput") != NULL || trial->error.ptr != NULL;
    struct tt_asl_signal signal = {.kind = has_failed ? TT_ASL_TASK_FAILED : TT_ASL_TASK_SUCCEEDED,
                                   .task = trial->now.tasks[0].number,
                                   .output = trial->result,
                                   .error = trial->error,
                                   .cause = trial->cause};
    return step(trial, run, &signal, err);
}

/* Steps until the state exits, or waits for a retry beyond retrierRetryCount. */
static int go_on(struct trial *trial, struct tt_asl_run *run, struct tt_err *err)
{
    int64_t retries = tt_json_get_i64(trial->configuration, "retrierRetryCount", 0);
    int r = TT_OK;
    trial->tried_ms = run->moment.now_ms;
    while (r == TT_OK && trial->exit == NULL && trial->now.status == TT_ASL_RUNNING) {
        if (trial->now.task_count > 0) {
            r = answer(trial, run, err);
        } else if (tt_str_eq_c(trial->type, "Wait") || retries-- > 0) {
            r = wait(trial, run, err);
        } else {
            break;
        }
    }
    return r;
}

/* ---- inspection data ---- */

/* Returns the output of a Pass state with these fields, or NULL if there is none. */
static yyjson_mut_val *pass(const struct trial *trial, yyjson_mut_val *fields, struct tt_str input)
{
    const struct states_call *call = trial->call;
    struct tt_asl_faults faults;
    struct tt_asl_outcome now = {.status = TT_ASL_FAILED};
    bool is_good = tt_json_put_str(call->doc, fields, TT_STR("Type"), TT_STR("Pass")) &&
                   tt_json_put(call->doc, fields, TT_STR("End"), yyjson_mut_true(call->doc));
    TT_AUTO(tt_asl_machine)
    machine = is_good ? machine_of(call, TT_STR("P"), fields, &faults) : NULL;
    if (machine == NULL) {
        return NULL;
    }
    const struct tt_asl_run run = run_with(call, machine, input);
    int r = tt_asl_start(&run, &now, NULL);
    return r == TT_OK && now.output != NULL ? tt_json_copy(call->doc, now.output) : NULL;
}

/* Returns the fields for a Pass state: the state's field `field`, renamed to `as`, and its field
 * `other`. */
static yyjson_mut_val *only(const struct trial *trial, const char *one, const char *as,
                            const char *other)
{
    yyjson_mut_doc *doc = trial->call->doc;
    yyjson_mut_val *fields = yyjson_mut_obj(doc);
    yyjson_mut_val *first = tt_json_member(trial->given, tt_str_c(one));
    yyjson_mut_val *second = tt_json_member(trial->given, tt_str_c(other));
    bool is_good =
        (first == NULL || tt_json_put(doc, fields, tt_str_c(as), tt_json_copy(doc, first))) &&
        (second == NULL || tt_json_put(doc, fields, tt_str_c(other), tt_json_copy(doc, second)));
    return is_good ? fields : NULL;
}

static bool tell_stage(const struct trial *trial, yyjson_mut_val *data, const char *name,
                       yyjson_mut_val *value)
{
    struct tt_str text = value != NULL ? trial_text(trial->call, value) : TT_STR("");
    return value == NULL || tt_json_put_str(trial->call->doc, data, tt_str_c(name), text);
}

/* Adds the data after ResultSelector and after ResultPath. */
static bool tell_result(const struct trial *trial, yyjson_mut_val *data, struct tt_str input,
                        yyjson_mut_val *result)
{
    yyjson_mut_doc *doc = trial->call->doc;
    yyjson_mut_val *selected = pass(trial, only(trial, "ResultSelector", "Parameters", ""),
                                    trial_text(trial->call, result));
    yyjson_mut_val *placed = only(trial, "ResultPath", "ResultPath", "");
    return selected == NULL ||
           (tell_stage(trial, data, "afterResultSelector", selected) &&
            tt_json_put(doc, placed, TT_STR("Result"), tt_json_copy(doc, selected)) &&
            tell_stage(trial, data, "afterResultPath", pass(trial, placed, input)));
}

/* Computes the items of a Map. Returns false and fails the state if ItemsPath does not select an
 * array. */
static bool find_items(struct trial *trial, struct tt_str input)
{
    struct tt_str path = tt_json_mut_get_str(trial->given, "ItemsPath");
    if (!trial_is_map(trial)) {
        return true;
    }
    yyjson_mut_val *taken = pass(trial, only(trial, "InputPath", "InputPath", ""), input);
    trial->taken = taken != NULL ? trial_text(trial->call, taken) : TT_STR("null");
    trial->items = pass(trial, only(trial, "ItemsPath", "InputPath", ""), trial->taken);
    if (yyjson_mut_is_arr(trial->items)) {
        return true;
    }
    path = path.len > 0 ? path : TT_STR("$");
    path = tt_str_skip(path, tt_str_starts(path, TT_STR("$$")) ? 1 : 0);
    trial->items = NULL;
    trial->now.status = TT_ASL_FAILED;
    trial->now.error = TT_STR("States.Runtime");
    trial->now.cause = tt_str_c(tt_arena_printf(
        trial->call->arena, "Reference path \"%.*s\" must point to array.", TT_STR_ARG(path)));
    return false;
}

/* Returns a Map's limit, either literal or selected by its Path variant, or NULL. */
static yyjson_mut_val *map_limit(const struct trial *trial, const char *name)
{
    char path[40];
    yyjson_mut_val *limit = tt_json_member(trial->given, tt_str_c(name));
    (void)snprintf(path, sizeof path, "%sPath", name); /* all names fit */
    return limit != NULL || tt_json_member(trial->given, tt_str_c(path)) == NULL
               ? limit
               : pass(trial, only(trial, path, "InputPath", ""), trial->taken);
}

/* Reports whether more Map iterations failed than the state tolerates. */
static bool is_beyond_tolerance(const struct trial *trial)
{
    int64_t failures = tt_json_get_i64(trial->configuration, "mapIterationFailureCount", 0);
    double items = (double)yyjson_mut_arr_size(trial->items), count, percentage;
    return (tt_json_to_double(map_limit(trial, "ToleratedFailureCount"), &count) &&
            (double)failures > count) ||
           (tt_json_to_double(map_limit(trial, "ToleratedFailurePercentage"), &percentage) &&
            (double)failures * 100 > percentage * items);
}

/* Sets the task's error and cause, if it fails. */
static void find_error(struct trial *trial)
{
    yyjson_val *failure = yyjson_obj_get(trial->mock, "errorOutput");
    trial->error = tt_json_get_str(failure, "error");
    trial->cause = tt_json_get_str(failure, "cause");
    if (failure == NULL && trial_is_map(trial) && is_beyond_tolerance(trial)) {
        trial->error = TT_STR("States.ExceedToleratedFailureThreshold");
        trial->cause = TT_STR("The specified tolerated failure threshold was exceeded");
    }
}

/* Adds a Map's input, items, concurrency and failure tolerances. */
static bool tell_map(const struct trial *trial, yyjson_mut_val *data, struct tt_str input)
{
    static const char *const limits[][2] = {
        {"MaxConcurrency", "maxConcurrency"},
        {"ToleratedFailureCount", "toleratedFailureCount"},
        {"ToleratedFailurePercentage", "toleratedFailurePercentage"}};
    yyjson_mut_doc *doc = trial->call->doc;
    bool is_good = tell_stage(trial, data, "afterInputPath",
                              pass(trial, only(trial, "InputPath", "InputPath", ""), input)) &&
                   tell_stage(trial, data, "afterItemsPath", trial->items);
    for (size_t i = 0; trial->items != NULL && i < sizeof limits / sizeof limits[0]; i++) {
        yyjson_mut_val *limit = map_limit(trial, limits[i][0]);
        limit = limit != NULL ? tt_json_copy(doc, limit) : i == 0 ? yyjson_mut_int(doc, 0) : NULL;
        is_good =
            is_good && (limit == NULL || tt_json_put(doc, data, tt_str_c(limits[i][1]), limit));
    }
    return is_good;
}

/* Adds the input stages. They are omitted for a Parallel state and for a Pass state with a
 * Result. */
static bool tell_input(const struct trial *trial, yyjson_mut_val *data, struct tt_str input,
                       yyjson_mut_val *parameters)
{
    if (trial_is_map(trial)) {
        return tell_map(trial, data, input);
    }
    bool has_parameters = tt_str_eq_c(trial->type, "Pass") || tt_str_eq_c(trial->type, "Task");
    yyjson_mut_val *taken = pass(trial, only(trial, "InputPath", "InputPath", ""), input);
    if (tt_json_member(trial->state, TT_STR("Result")) != NULL || trial_is_fan(trial)) {
        return true;
    }
    return tell_stage(trial, data, "afterInputPath", taken) &&
           (!has_parameters || tell_stage(trial, data, "afterParameters", parameters));
}

/* Returns the task's result or a Pass state's Result, or NULL. */
static yyjson_mut_val *raw_result(const struct trial *trial)
{
    yyjson_mut_val *result = trial_result(trial);
    return result != NULL ? tt_json_copy(trial->call->doc, result)
                          : tt_json_member(trial->state, TT_STR("Result"));
}

/* Adds the index of the Retry or Catch entry that handled the error. */
static bool tell_handler(const struct trial *trial, yyjson_mut_val *data)
{
    yyjson_mut_doc *doc = trial->call->doc;
    yyjson_mut_val *told = yyjson_mut_obj(doc);
    size_t index = 0;
    bool is_good = told != NULL;
    if (trial->error.ptr == NULL) {
        return true;
    }
    if (tt_asl_handler(tt_json_member(trial->given, TT_STR("Retry")), trial->error, &index) !=
        NULL) {
        is_good = is_good && yyjson_mut_obj_add_uint(doc, told, "retryIndex", index);
        if (trial->exit == NULL && trial->now.status == TT_ASL_RUNNING) {
            uint64_t pause_s = (trial->now.wake_ms - trial->tried_ms) / 1000;
            is_good = is_good &&
                      yyjson_mut_obj_add_uint(doc, told, "retryBackoffIntervalSeconds", pause_s);
        }
    }
    if (trial->exit != NULL && tt_asl_handler(tt_json_member(trial->given, TT_STR("Catch")),
                                              trial->error, &index) != NULL) {
        is_good = is_good && yyjson_mut_obj_add_uint(doc, told, "catchIndex", index);
    }
    return is_good &&
           (yyjson_mut_obj_size(told) == 0 || tt_json_put(doc, data, TT_STR("errorDetails"), told));
}

static yyjson_mut_val *inspect(const struct trial *trial, struct tt_str input)
{
    yyjson_mut_val *data = TT_JSON_BUILD(trial->call->doc, "{input: %}", TT_IN(input));
    yyjson_mut_val *parameters =
        pass(trial, only(trial, "InputPath", "InputPath", "Parameters"), input);
    bool is_stopped = trial_is_map(trial) && (trial->items == NULL || trial->error.ptr != NULL);
    yyjson_mut_val *result = is_stopped ? NULL : raw_result(trial);
    bool is_good = data != NULL && tell_input(trial, data, input, parameters) &&
                   tell_handler(trial, data) && trial_tell_http(trial, data, parameters);
    if (result != NULL && !trial_is_fan(trial)) {
        is_good = is_good && tell_stage(trial, data, "result", result);
    }
    if (result == NULL && tt_str_eq_c(trial->type, "Pass")) {
        result = parameters;
    }
    is_good = is_good && (result == NULL || tell_result(trial, data, input, result));
    return is_good ? data : NULL;
}

/* ---- response ---- */

static void tell(struct trial *trial)
{
    struct states_call *call = trial->call;
    struct tt_str level = states_text(call, "inspectionLevel");
    bool is_caught = trial->exit != NULL && trial->error.ptr != NULL;
    bool has_ended = trial->now.status == TT_ASL_FAILED;
    const char *status = is_caught             ? "CAUGHT_ERROR"
                         : trial->exit != NULL ? "SUCCEEDED"
                         : has_ended           ? "FAILED"
                                               : "RETRIABLE";
    struct tt_str error = has_ended && !is_caught ? trial->now.error : trial->error;
    struct tt_str cause = has_ended && !is_caught ? trial->now.cause : trial->cause;
    struct tt_str output =
        trial->exit != NULL
            ? trial_text(call, tt_json_member(trial->exit->details, TT_STR("output")))
            : TT_STR("");
    struct tt_str next =
        trial->next != NULL ? tt_json_mut_get_str(trial->next->details, "name") : TT_STR("");
    yyjson_mut_val *result =
        TT_JSON_BUILD(call->doc, "{status: %, output: %?, error: %?, cause: %?, nextState: %?}",
                      TT_IN(status), TT_IN(output), TT_IN(error), TT_IN(cause), TT_IN(next));
    bool is_good =
        level.len == 0 || tt_str_eq_c(level, "INFO") ||
        tt_json_put(call->doc, result, TT_STR("inspectionData"), inspect(trial, trial->input));
    states_tell(call, is_good ? result : NULL);
}

/* Converts a mocked Map or Parallel state to a Task state. */
static bool become_task(struct trial *trial)
{
    static const char *const kept[] = {
        "InputPath", "ResultSelector", "ResultPath", "OutputPath", "Next",
        "End",       "Retry",          "Catch",      "Comment",    "Assign"};
    yyjson_mut_doc *doc = trial->call->doc;
    yyjson_mut_val *task =
        TT_JSON_BUILD(doc, "{Type: %, Resource: %}", TT_IN("Task"), TT_IN("mock"));
    bool is_good = task != NULL;
    for (size_t i = 0; i < sizeof kept / sizeof kept[0]; i++) {
        yyjson_mut_val *value = tt_json_member(trial->state, tt_str_c(kept[i]));
        is_good = is_good && (value == NULL ||
                              tt_json_put(doc, task, tt_str_c(kept[i]), tt_json_copy(doc, value)));
    }
    trial->state = task;
    return is_good;
}

/* Runs the remaining steps and responds. r is the result of the first step. */
static void finish(struct trial *trial, struct tt_asl_run *run, int r, struct tt_err *err)
{
    r = r == TT_OK ? go_on(trial, run, err) : r;
    if (r == TT_OK) {
        tell(trial);
    } else {
        states_fail(trial->call, "InvalidExecutionInput", "%s", tt_err_cause(err));
    }
}

/* Resumes after the task. The first step ran when the task started. */
static void task_done(struct trial *trial)
{
    struct tt_asl_faults faults;
    struct tt_err err;
    tt_err_init(&err);
    TT_AUTO(tt_asl_machine)
    machine = machine_of(trial->call, trial->name, trial->state, &faults);
    struct tt_asl_run run = run_with(trial->call, machine, trial->input);
    finish(trial, &run, machine != NULL ? TT_OK : TT_FAIL(&err, TT_ETOOLARGE, "the state is too large"),
           &err);
}

static void run_state(struct trial *trial, const struct tt_asl_machine *machine)
{
    struct tt_err err;
    tt_err_init(&err);
    struct tt_asl_run run = run_with(trial->call, machine, trial->input);
    int r = tt_asl_start(&run, &trial->now, &err);
    if (r == TT_OK) {
        take_events(trial);
    }
    if (r == TT_OK && trial->mock == NULL && trial->now.task_count > 0) {
        trial_do_task(trial, task_done);
    } else {
        finish(trial, &run, r, &err);
    }
}

static void try_out(struct states_call *call)
{
    struct trial *trial = tt_arena_alloc(call->arena, sizeof *trial);
    yyjson_val *mock = yyjson_obj_get(call->in, "mock");
    struct tt_str input = states_text(call, "input");
    struct tt_asl_faults faults;
    if (trial == NULL) {
        states_tell(call, NULL);
        return;
    }
    *trial = (struct trial){.call = call,
                            .mock = mock,
                            .configuration = yyjson_obj_get(call->in, "stateConfiguration"),
                            .input = input.len > 0 ? input : TT_STR("{}"),
                            .result = tt_json_get_str(mock, "result")};
    if (!trial_check(trial)) {
        return;
    }
    TT_AUTO(tt_asl_machine) machine = machine_of(call, trial->name, trial->state, &faults);
    if (machine != NULL && mock != NULL && !tt_str_eq_c(trial->type, "Task")) {
        tt_asl_machine_free(machine);
        machine = become_task(trial) ? machine_of(call, trial->name, trial->state, &faults) : NULL;
    }
    if (machine == NULL) {
        struct tt_str why = faults.count > 0 ? faults.items[0].message : TT_STR("the state is too large");
        states_fail(call, "InvalidDefinition",
                    "Invalid State Machine Definition: 'SCHEMA_VALIDATION_FAILED: %.*s'",
                    TT_STR_ARG(why));
    } else if (!find_items(trial, trial->input)) {
        tell(trial);
    } else {
        find_error(trial);
        run_state(trial, machine);
    }
}

static void asked(struct states_call *call)
{
    if (call->http_status == 200) {
        try_out(call);
    } else {
        states_refuse(call);
    }
}

/* Starts TestState. It changes nothing but can run for a long time, so it requires permission to
 * list state machines. */
static void test(struct states_call *call)
{
    const struct states_question question = {
        .plural = "statemachines", .part = STATES_NEAR "&limit=1", .next = asked};
    states_ask(call, &question);
}

const struct states_operation states_trial_operations[] = {{"TestState", test}, {NULL, NULL}};
