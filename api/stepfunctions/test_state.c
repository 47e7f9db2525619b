/* TestState runs a single state. Its task's result is either mocked or obtained by executing the
 * task (test_state_task.c).
 * The state is wrapped in its own state machine, in which every successor is a Succeed state. The
 * interpreter also computes the inspection data: each stage, such as InputPath, runs as a Pass
 * state with only that field. */
#include "api/stepfunctions/test_state.h"

#include <stdio.h>

enum { TARGETS_MAX = 1000 }; /* each is searched among the others */
enum { BUDGETS_MAX = 4 };    /* for all attempts together, because they run without yielding */

/* ---- running a state ---- */

static bool add_target(yyjson_mut_doc *doc, yyjson_mut_val *states, yyjson_mut_val *name)
{
    struct tt_str text = tt_json_mut_str_of(name);
    return text.len == 0 || tt_json_member(states, text) != NULL ||
           (yyjson_mut_obj_size(states) <= TARGETS_MAX &&
            tt_json_put(doc, states, text, TT_JSON_BUILD(doc, "{Type: %}", TT_IN("Succeed"))));
}

static bool add_targets(yyjson_mut_doc *doc, yyjson_mut_val *states, yyjson_mut_val *state)
{
    static const char *const lists[] = {"Choices", "Catch"};
    size_t i, count;
    yyjson_mut_val *item;
    bool ok = add_target(doc, states, tt_json_member(state, TT_STR("Next"))) &&
              add_target(doc, states, tt_json_member(state, TT_STR("Default")));
    for (size_t l = 0; l < 2; l++) {
        yyjson_mut_arr_foreach(tt_json_member(state, tt_str_c(lists[l])), i, count, item)
        {
            ok = ok && add_target(doc, states, tt_json_member(item, TT_STR("Next")));
        }
    }
    return ok;
}

struct tt_str test_state_json(const struct states_call *call, yyjson_mut_val *value)
{
    struct tt_buf *text = &call->rq->worker->text;
    tt_buf_reset(text);
    tt_json_mut_write(text, value);
    char *copy = tt_buf_ok(text) ? tt_arena_strndup(call->arena, text->ptr, text->len) : NULL;
    return tt_str(copy, copy != NULL ? text->len : 0);
}

/* Builds the state machine that wraps a state. Returns NULL if the state is invalid or memory runs
 * out. */
static struct tt_asl_machine *machine_of(const struct test_state *test, struct tt_str name,
                                         yyjson_mut_val *state,
                                         struct tt_asl_diagnostics *diagnostics)
{
    const struct states_call *call = test->call;
    yyjson_mut_doc *doc = call->doc;
    struct tt_asl_machine *machine = NULL;
    yyjson_mut_val *states = yyjson_mut_obj(doc);
    yyjson_mut_val *root = NULL;
    if (tt_json_put(doc, states, name, tt_json_copy(doc, state)) &&
        add_targets(doc, states, state)) {
        root = TT_JSON_BUILD(doc, "{QueryLanguage: %?, StartAt: %, States: %}",
                             TT_IN(test->inherits_jsonata ? "JSONata" : ""), TT_IN(name),
                             TT_IN(states));
    }
    *diagnostics = (struct tt_asl_diagnostics){.arena = call->arena};
    int r = root != NULL
                ? tt_asl_machine_new(test_state_json(call, root), diagnostics, &machine, NULL)
                : TT_ETOOLARGE;
    return r == TT_OK ? machine : NULL;
}

static struct tt_asl_run run_with(const struct states_call *call,
                                  const struct tt_asl_machine *machine, struct tt_str input)
{
    struct tt_str title = TT_STR("test");
    struct tt_str express = TT_STR("test:00000000-0000-4000-8000-000000000000");
    struct tt_asl_run run = {
        .machine = machine,
        .info = {.id = tt_execution_arn(call->arena, title, express),
                 .name = title,
                 .role = tt_json_get_str(call->in, "roleArn"),
                 .machine_id = tt_workflow_arn(call->arena, "stateMachine", title),
                 .machine_name = title,
                 .input = input},
        .limits = &tt_asl_limits_default,
        .arena = call->arena,
        .env = {.now_ms = tt_clock_wall_ms(call->rq->worker->api->config.clock)}};
    run.context = test_state_object_arg(call, "context");
    run.variables = test_state_object_arg(call, "variables");
    api_worker_random(call->rq->worker, &run.env.seed, sizeof run.env.seed);
    api_worker_random(call->rq->worker, run.env.secret, sizeof run.env.secret);
    return run;
}

/* Records the first exit event, which belongs to the tested state, and the entry event that follows
 * it. */
static void record_events(struct test_state *test)
{
    for (size_t i = 0; i < test->outcome.event_count; i++) {
        const struct tt_asl_event *event = &test->outcome.events[i];
        struct tt_str type = tt_str_c(event->type);
        if (test->exit == NULL && tt_str_ends(type, TT_STR("StateExited"))) {
            test->exit = event;
        } else if (test->exit != NULL && test->next == NULL &&
                   tt_str_ends(type, TT_STR("StateEntered"))) {
            test->next = event;
        }
    }
}

static int step(struct test_state *test, struct tt_asl_run *run, const struct tt_asl_signal *signal,
                struct tt_err *err)
{
    int r = tt_asl_step(run, test->outcome.state, signal, &test->outcome, err);
    if (r == TT_OK) {
        record_events(test);
    }
    return r;
}

static int wait(struct test_state *test, struct tt_asl_run *run, struct tt_err *err)
{
    const struct tt_asl_signal signal = {.kind = TT_ASL_TIME};
    run->env.now_ms = test->outcome.wake_ms; /* advance the simulated clock */
    test->attempt_ms = run->env.now_ms;
    return step(test, run, &signal, err);
}

static int complete_task(struct test_state *test, struct tt_asl_run *run, struct tt_err *err)
{
    bool has_failed = yyjson_obj_get(test->mock, "errorOutput") != NULL || test->error.ptr != NULL;
    struct tt_asl_signal signal = {.kind = has_failed ? TT_ASL_TASK_FAILED : TT_ASL_TASK_SUCCEEDED,
                                   .task = test->outcome.tasks[0].number,
                                   .output = test->result,
                                   .error = test->error,
                                   .cause = test->cause};
    return step(test, run, &signal, err);
}

/* Reports whether the tested state has neither exited nor failed. Once it has exited, any task
 * belongs to a successor, which can be the state itself. */
static bool is_active(const struct test_state *test)
{
    return test->exit == NULL && test->outcome.status == TT_ASL_RUNNING;
}

/* Steps until the state exits, or waits for a retry beyond retrierRetryCount. */
static int run_to_exit(struct test_state *test, struct tt_asl_run *run, struct tt_err *err)
{
    int64_t retries = tt_json_get_i64(test->configuration, "retrierRetryCount", 0);
    size_t spent = 0;
    int r = TT_OK;
    test->attempt_ms = run->env.now_ms;
    while (r == TT_OK && is_active(test)) {
        spent += test->outcome.spent;
        if (spent > BUDGETS_MAX * run->limits->budget) {
            return TT_FAIL(err, TT_ETOOLARGE,
                           "the attempts of the state need too much work: lower retrierRetryCount "
                           "or simplify the state's expressions");
        }
        if (test->outcome.task_count > 0) {
            r = complete_task(test, run, err);
        } else if (tt_str_eq_c(test->type, "Wait") || retries-- > 0) {
            r = wait(test, run, err);
        } else {
            break;
        }
    }
    return r;
}

/* ---- inspection data ---- */

/* Returns the output of a Pass state with these fields, or NULL if there is none. */
static yyjson_mut_val *run_pass(const struct test_state *test, yyjson_mut_val *fields,
                                struct tt_str input)
{
    const struct states_call *call = test->call;
    struct tt_asl_diagnostics diagnostics;
    struct tt_asl_outcome outcome = {.status = TT_ASL_FAILED};
    bool ok = tt_json_put_str(call->doc, fields, TT_STR("Type"), TT_STR("Pass")) &&
              tt_json_put(call->doc, fields, TT_STR("End"), yyjson_mut_true(call->doc));
    TT_AUTO(tt_asl_machine)
    machine = ok ? machine_of(test, TT_STR("P"), fields, &diagnostics) : NULL;
    if (machine == NULL) {
        return NULL;
    }
    const struct tt_asl_run run = run_with(call, machine, input);
    int r = tt_asl_start(&run, &outcome, NULL);
    return r == TT_OK && outcome.output != NULL ? tt_json_copy(call->doc, outcome.output) : NULL;
}

/* Returns the fields for a Pass state: the state's field `field`, renamed to `as`, and its field
 * `other`. */
static yyjson_mut_val *pass_fields(const struct test_state *test, const char *field, const char *as,
                                   const char *other)
{
    yyjson_mut_doc *doc = test->call->doc;
    yyjson_mut_val *fields = yyjson_mut_obj(doc);
    yyjson_mut_val *first = tt_json_member(test->defined, tt_str_c(field));
    yyjson_mut_val *second = tt_json_member(test->defined, tt_str_c(other));
    bool ok =
        (first == NULL || tt_json_put(doc, fields, tt_str_c(as), tt_json_copy(doc, first))) &&
        (second == NULL || tt_json_put(doc, fields, tt_str_c(other), tt_json_copy(doc, second)));
    return ok ? fields : NULL;
}

/* Returns the value of a JSONata state's field, `input` if the state has no such field, or NULL if
 * the evaluation fails. */
static yyjson_mut_val *jsonata_value(const struct test_state *test, const char *field,
                                     struct tt_str input)
{
    yyjson_mut_val *fields = pass_fields(test, field, "Output", "QueryLanguage");
    return run_pass(test, fields, input);
}

static bool add_stage(const struct test_state *test, yyjson_mut_val *data, const char *name,
                      yyjson_mut_val *value)
{
    struct tt_str text = value != NULL ? test_state_json(test->call, value) : TT_STR("");
    return value == NULL || tt_json_put_str(test->call->doc, data, tt_str_c(name), text);
}

/* Adds the data after ResultSelector and after ResultPath. */
static bool add_result_stages(const struct test_state *test, yyjson_mut_val *data,
                              struct tt_str input, yyjson_mut_val *result)
{
    yyjson_mut_doc *doc = test->call->doc;
    yyjson_mut_val *selected = run_pass(test, pass_fields(test, "ResultSelector", "Parameters", ""),
                                        test_state_json(test->call, result));
    yyjson_mut_val *placed = pass_fields(test, "ResultPath", "ResultPath", "");
    return selected == NULL || test->is_jsonata ||
           (add_stage(test, data, "afterResultSelector", selected) &&
            tt_json_put(doc, placed, TT_STR("Result"), tt_json_copy(doc, selected)) &&
            add_stage(test, data, "afterResultPath", run_pass(test, placed, input)));
}

static bool find_jsonata_items(struct test_state *test, struct tt_str input)
{
    test->map_input = input;
    test->items = jsonata_value(test, "Items", input);
    /* If the evaluation failed, the Task that stands in for the Map reports the error. */
    if (test->items == NULL || yyjson_mut_is_arr(test->items)) {
        return true;
    }
    test->items = NULL;
    test->outcome.status = TT_ASL_FAILED;
    test->outcome.error = TT_STR("States.QueryEvaluationError");
    test->outcome.cause = TT_STR("The items of the Map state must be an array.");
    return false;
}

/* Computes the items of a Map. Returns false and fails the state if ItemsPath does not select an
 * array. */
static bool find_items(struct test_state *test, struct tt_str input)
{
    struct tt_str path = tt_json_mut_get_str(test->defined, "ItemsPath");
    if (!test_state_is_map(test)) {
        return true;
    }
    if (test->items != NULL) { /* from mapItemReaderData */
        test->map_input = input;
        return true;
    }
    if (test->is_jsonata) {
        return find_jsonata_items(test, input);
    }
    yyjson_mut_val *selected =
        run_pass(test, pass_fields(test, "InputPath", "InputPath", ""), input);
    test->map_input = selected != NULL ? test_state_json(test->call, selected) : TT_STR("null");
    test->items = run_pass(test, pass_fields(test, "ItemsPath", "InputPath", ""), test->map_input);
    if (yyjson_mut_is_arr(test->items)) {
        return true;
    }
    path = path.len > 0 ? path : TT_STR("$");
    path = tt_str_skip(path, tt_str_starts(path, TT_STR("$$")) ? 1 : 0);
    test->items = NULL;
    test->outcome.status = TT_ASL_FAILED;
    test->outcome.error = TT_STR("States.Runtime");
    test->outcome.cause = tt_str_c(tt_arena_printf(
        test->call->arena, "Reference path \"%.*s\" must point to array.", TT_STR_ARG(path)));
    return false;
}

/* Returns a Map's limit, either literal or selected by its Path variant, or NULL. */
static yyjson_mut_val *map_limit(const struct test_state *test, const char *name)
{
    char path[40];
    yyjson_mut_val *limit = tt_json_member(test->defined, tt_str_c(name));
    (void)snprintf(path, sizeof path, "%sPath", name); /* all names fit */
    if (test->is_jsonata && limit != NULL) {
        return jsonata_value(test, name, test->map_input);
    }
    return limit != NULL || tt_json_member(test->defined, tt_str_c(path)) == NULL
               ? limit
               : run_pass(test, pass_fields(test, path, "InputPath", ""), test->map_input);
}

/* Reports whether more Map iterations failed than the state tolerates. */
static bool is_beyond_tolerance(const struct test_state *test)
{
    int64_t failures = tt_json_get_i64(test->configuration, "mapIterationFailureCount", 0);
    double items = (double)yyjson_mut_arr_size(test->items), count, percentage;
    return (tt_json_to_double(map_limit(test, "ToleratedFailureCount"), &count) &&
            (double)failures > count) ||
           (tt_json_to_double(map_limit(test, "ToleratedFailurePercentage"), &percentage) &&
            (double)failures * 100 > percentage * items);
}

/* Sets the task's error and cause, if it fails. */
static void find_error(struct test_state *test)
{
    yyjson_val *failure = yyjson_obj_get(test->mock, "errorOutput");
    test->error = tt_json_get_str(failure, "error");
    test->cause = tt_json_get_str(failure, "cause");
    if (failure == NULL && test_state_is_map(test) && is_beyond_tolerance(test)) {
        test->error = TT_STR("States.ExceedToleratedFailureThreshold");
        test->cause = TT_STR("The specified tolerated failure threshold was exceeded");
    }
}

/* Adds a Map's input, items, concurrency and failure tolerances. */
static bool add_map_stages(const struct test_state *test, yyjson_mut_val *data, struct tt_str input)
{
    static const char *const limits[][2] = {
        {"MaxConcurrency", "maxConcurrency"},
        {"ToleratedFailureCount", "toleratedFailureCount"},
        {"ToleratedFailurePercentage", "toleratedFailurePercentage"}};
    yyjson_mut_doc *doc = test->call->doc;
    bool ok = test->is_jsonata ||
              (add_stage(test, data, "afterInputPath",
                         run_pass(test, pass_fields(test, "InputPath", "InputPath", ""), input)) &&
               add_stage(test, data, "afterItemsPath", test->items));
    for (size_t i = 0; test->items != NULL && i < sizeof limits / sizeof limits[0]; i++) {
        yyjson_mut_val *limit = map_limit(test, limits[i][0]);
        limit = limit != NULL ? tt_json_copy(doc, limit) : i == 0 ? yyjson_mut_int(doc, 0) : NULL;
        ok = ok && (limit == NULL || tt_json_put(doc, data, tt_str_c(limits[i][1]), limit));
    }
    return ok;
}

/* Adds the input stages. They are omitted for a Parallel state and for a Pass state with a
 * Result. */
static bool add_input_stages(const struct test_state *test, yyjson_mut_val *data,
                             struct tt_str input, yyjson_mut_val *parameters)
{
    yyjson_mut_val *variables = test_state_object_arg(test->call, "variables");
    if (yyjson_mut_obj_size(variables) > 0 && !add_stage(test, data, "variables", variables)) {
        return false;
    }
    if (test_state_is_map(test)) {
        return add_map_stages(test, data, input);
    }
    if (test->is_jsonata) {
        return !tt_str_eq_c(test->type, "Task") ||
               add_stage(test, data, "afterArguments", parameters);
    }
    bool has_parameters = tt_str_eq_c(test->type, "Pass") || tt_str_eq_c(test->type, "Task");
    yyjson_mut_val *selected =
        run_pass(test, pass_fields(test, "InputPath", "InputPath", ""), input);
    if (tt_json_member(test->state, TT_STR("Result")) != NULL || test_state_is_fanout(test)) {
        return true;
    }
    return add_stage(test, data, "afterInputPath", selected) &&
           (!has_parameters || add_stage(test, data, "afterParameters", parameters));
}

/* Returns the task's result or a Pass state's Result, or NULL. */
static yyjson_mut_val *raw_result(const struct test_state *test)
{
    yyjson_mut_val *result = test_state_result(test);
    return result != NULL ? tt_json_copy(test->call->doc, result)
                          : tt_json_member(test->state, TT_STR("Result"));
}

/* Adds the index of the Retry or Catch entry that handled the error. */
static bool add_error_details(const struct test_state *test, yyjson_mut_val *data)
{
    yyjson_mut_doc *doc = test->call->doc;
    yyjson_mut_val *details = yyjson_mut_obj(doc);
    size_t index = 0;
    bool ok = details != NULL;
    if (test->error.ptr == NULL) {
        return true;
    }
    if (tt_asl_handler(tt_json_member(test->defined, TT_STR("Retry")), test->error, &index) !=
        NULL) {
        ok = ok && yyjson_mut_obj_add_uint(doc, details, "retryIndex", index);
        if (is_active(test)) {
            uint64_t backoff_s = (test->outcome.wake_ms - test->attempt_ms) / 1000;
            ok = ok &&
                 yyjson_mut_obj_add_uint(doc, details, "retryBackoffIntervalSeconds", backoff_s);
        }
    }
    if (test->exit != NULL && tt_asl_handler(tt_json_member(test->defined, TT_STR("Catch")),
                                             test->error, &index) != NULL) {
        ok = ok && yyjson_mut_obj_add_uint(doc, details, "catchIndex", index);
    }
    return ok && (yyjson_mut_obj_size(details) == 0 ||
                  tt_json_put(doc, data, TT_STR("errorDetails"), details));
}

/* Returns the evaluated Parameters, or the Arguments that the task received. */
static yyjson_mut_val *parameters_of(const struct test_state *test, struct tt_str input)
{
    yyjson_mut_doc *doc = NULL;
    if (!test->is_jsonata && (test->arguments.len == 0 || test_state_is_fanout(test))) {
        return run_pass(test, pass_fields(test, "InputPath", "InputPath", "Parameters"), input);
    }
    int r = tt_json_parse(test->call->arena, test->arguments, TT_JSON_DUPLICATES_REJECT, NULL, &doc,
                          NULL);
    return r == TT_OK ? yyjson_mut_doc_get_root(doc) : NULL;
}

static yyjson_mut_val *inspect(const struct test_state *test, struct tt_str input)
{
    yyjson_mut_val *data = TT_JSON_BUILD(test->call->doc, "{input: %}", TT_IN(input));
    yyjson_mut_val *parameters = parameters_of(test, input);
    bool is_stopped = test_state_is_map(test) && (test->items == NULL || test->error.ptr != NULL);
    yyjson_mut_val *result = is_stopped ? NULL : raw_result(test);
    bool ok = data != NULL && add_input_stages(test, data, input, parameters) &&
              add_error_details(test, data) && test_state_add_http(test, data, parameters);
    if (result != NULL && !test_state_is_fanout(test)) {
        ok = ok && add_stage(test, data, "result", result);
    }
    if (result == NULL && tt_str_eq_c(test->type, "Pass")) {
        result = parameters;
    }
    ok = ok && (result == NULL || add_result_stages(test, data, input, result));
    return ok ? data : NULL;
}

/* ---- response ---- */

static void respond(struct test_state *test)
{
    struct states_call *call = test->call;
    struct tt_str level = states_text(call, "inspectionLevel");
    bool is_caught = test->exit != NULL && test->error.ptr != NULL;
    bool has_ended = test->outcome.status == TT_ASL_FAILED;
    const char *status = is_caught            ? "CAUGHT_ERROR"
                         : test->exit != NULL ? "SUCCEEDED"
                         : has_ended          ? "FAILED"
                                              : "RETRIABLE";
    struct tt_str error = has_ended && !is_caught ? test->outcome.error : test->error;
    struct tt_str cause = has_ended && !is_caught ? test->outcome.cause : test->cause;
    struct tt_str output =
        test->exit != NULL
            ? test_state_json(call, tt_json_member(test->exit->details, TT_STR("output")))
            : TT_STR("");
    struct tt_str next =
        test->next != NULL ? tt_json_mut_get_str(test->next->details, "name") : TT_STR("");
    yyjson_mut_val *result =
        TT_JSON_BUILD(call->doc, "{status: %, output: %?, error: %?, cause: %?, nextState: %?}",
                      TT_IN(status), TT_IN(output), TT_IN(error), TT_IN(cause), TT_IN(next));
    bool ok = level.len == 0 || tt_str_eq_c(level, "INFO") ||
              tt_json_put(call->doc, result, TT_STR("inspectionData"), inspect(test, test->input));
    states_respond(call, ok ? result : NULL);
}

/* Converts a mocked Map or Parallel state to a Task state. */
static bool convert_to_task(struct test_state *test)
{
    static const char *const kept[] = {
        "InputPath", "ResultSelector", "ResultPath",   "OutputPath", "Next",
        "End",       "Retry",          "Catch",        "Comment",    "Assign",
        "Output",    "Arguments",      "QueryLanguage"};
    yyjson_mut_doc *doc = test->call->doc;
    yyjson_mut_val *task =
        TT_JSON_BUILD(doc, "{Type: %, Resource: %}", TT_IN("Task"), TT_IN("mock"));
    bool ok = task != NULL;
    for (size_t i = 0; i < sizeof kept / sizeof kept[0]; i++) {
        yyjson_mut_val *value = tt_json_member(test->state, tt_str_c(kept[i]));
        ok = ok &&
             (value == NULL || tt_json_put(doc, task, tt_str_c(kept[i]), tt_json_copy(doc, value)));
    }
    yyjson_mut_val *items = tt_json_member(test->state, TT_STR("Items"));
    ok = ok &&
         (items == NULL || tt_json_put(doc, task, TT_STR("Arguments"), tt_json_copy(doc, items)));
    test->state = task;
    return ok;
}

/* Runs the remaining steps and responds. r is the result of the first step. */
static void finish(struct test_state *test, struct tt_asl_run *run, int r, struct tt_err *err)
{
    if (r == TT_OK) {
        r = run_to_exit(test, run, err);
    }
    if (r == TT_OK) {
        respond(test);
    } else {
        states_fail(test->call, "InvalidExecutionInput", "%s", tt_err_cause(err));
    }
}

/* Resumes after the task. The state machine of the first step has been freed, so the state must be
 * active: no event is then recorded, and the next step replaces the outcome that borrows it. */
static void task_done(struct test_state *test)
{
    struct tt_asl_diagnostics diagnostics;
    struct tt_err err;
    tt_err_init(&err);
    TT_AUTO(tt_asl_machine)
    machine = machine_of(test, test->name, test->state, &diagnostics);
    struct tt_asl_run run = run_with(test->call, machine, test->input);
    finish(test, &run,
           machine != NULL ? TT_OK : TT_FAIL(&err, TT_ETOOLARGE, "the state is too large"), &err);
}

static void run_state(struct test_state *test, const struct tt_asl_machine *machine)
{
    struct tt_err err;
    tt_err_init(&err);
    struct tt_asl_run run = run_with(test->call, machine, test->input);
    int r = tt_asl_start(&run, &test->outcome, &err);
    if (r == TT_OK) {
        record_events(test);
    }
    bool has_task = r == TT_OK && is_active(test) && test->outcome.task_count > 0;
    if (has_task) {
        test->arguments = test_state_json(test->call, test->outcome.tasks[0].input);
    }
    if (has_task && test->mock == NULL) {
        test_state_run_task(test, task_done);
    } else {
        finish(test, &run, r, &err);
    }
}

static void run_test(struct states_call *call)
{
    struct test_state *test = tt_arena_alloc(call->arena, sizeof *test);
    yyjson_val *mock = yyjson_obj_get(call->in, "mock");
    struct tt_str input = states_text(call, "input");
    struct tt_asl_diagnostics diagnostics;
    if (test == NULL) {
        states_respond(call, NULL);
        return;
    }
    *test = (struct test_state){.call = call,
                                .mock = mock,
                                .configuration = yyjson_obj_get(call->in, "stateConfiguration"),
                                .input = input.len > 0 ? input : TT_STR("{}"),
                                .result = tt_json_get_str(mock, "result")};
    if (!test_state_validate(test)) {
        return;
    }
    TT_AUTO(tt_asl_machine) machine = machine_of(test, test->name, test->state, &diagnostics);
    if (machine != NULL && mock != NULL && !tt_str_eq_c(test->type, "Task")) {
        tt_asl_machine_free(machine);
        machine =
            convert_to_task(test) ? machine_of(test, test->name, test->state, &diagnostics) : NULL;
    }
    if (machine == NULL) {
        struct tt_str why =
            diagnostics.count > 0 ? diagnostics.items[0].message : TT_STR("the state is too large");
        states_fail(call, "InvalidDefinition",
                    "Invalid State Machine Definition: 'SCHEMA_VALIDATION_FAILED: %.*s'",
                    TT_STR_ARG(why));
    } else if (!find_items(test, test->input)) {
        respond(test);
    } else if (test->items != NULL &&
               tt_json_get_i64(test->configuration, "mapIterationFailureCount", 0) >
                   (int64_t)yyjson_mut_arr_size(test->items)) {
        states_fail(call, "ValidationException",
                    "Map iteration failure count must be less than or equal to the number of Map "
                    "iterations");
    } else {
        find_error(test);
        run_state(test, machine);
    }
}

static void on_authorized(struct states_call *call)
{
    if (call->http_status == 200) {
        run_test(call);
    } else {
        states_forward_error(call);
    }
}

/* Starts TestState. It changes nothing but can run for a long time, so it requires permission to
 * list state machines. */
static void start_test(struct states_call *call)
{
    const struct states_subrequest request = {
        .plural = "statemachines", .suffix = STATES_LOCAL_READ "&limit=1", .next = on_authorized};
    states_send(call, &request);
}

const struct states_operation states_test_state_operations[] = {{"TestState", start_test},
                                                                {NULL, NULL}};
