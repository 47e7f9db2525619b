/* A test steps through an execution as a server would. Task results come from the mocks, and the
 * clock jumps to the next deadline. It stops early at a task without a mock. */
#include "model/view/workflow/definition.h"

#include "base/clock.h"
#include "model/view/workflow/state_graph.h"
#include "model/view/workflow/timeline.h"

enum { MOCKS_MAX = 256 };

/* Read once, because a lookup is linear in the members of an object, which the caller chooses. */
struct mock {
    struct tt_str state, result;
    bool is_success; /* `result` is the output, not an error */
    bool is_used;
};
struct test {
    const struct tt_definition_call *call;
    struct tt_asl_run run;
    struct tt_asl_outcome outcome; /* of the last step */
    struct mock mocks[MOCKS_MAX];
    size_t mock_count;
    struct tt_asl_task *pending;
    size_t pending_count;
    size_t spent;
    struct tt_json_writer events; /* an open array */
};

/* Validates the definition and writes the members that both results have. Leaves *ret NULL if the
 * definition is invalid. */
static int validate(const struct tt_definition_call *call, struct tt_json_writer *w,
                    struct tt_asl_machine **ret, yyjson_val **ret_definition, struct tt_err *err)
{
    struct tt_asl_diagnostics diagnostics = {.arena = call->arena};
    struct tt_str text = tt_json_get_str(call->request, "definition");
    yyjson_doc *doc = NULL;
    if (!yyjson_is_str(yyjson_obj_get(call->request, "definition"))) {
        return TT_FAIL(err, TT_EBADREQUEST, "definition: must be a string that contains JSON");
    }
    int r = tt_asl_machine_new(text, &diagnostics, ret, err);
    if (r != TT_OK && diagnostics.count == 0) {
        return r;
    }
    tt_err_init(err);
    tt_json_bool(w, "valid", r == TT_OK);
    tt_json_u64(w, "errorCount", diagnostics.count + diagnostics.dropped);
    tt_json_array(w, "diagnostics");
    for (size_t i = 0; i < diagnostics.count; i++) {
        tt_json_object(w, NULL);
        tt_json_u64(w, "line", diagnostics.items[i].line);
        tt_json_str(w, "path", diagnostics.items[i].path);
        tt_json_str(w, "message", diagnostics.items[i].message);
        tt_json_object_end(w);
    }
    tt_json_array_end(w);
    bool is_json = text.len <= TT_ASL_DEFINITION_SIZE_MAX &&
                   tt_json_read(call->arena, text, &doc, NULL) == TT_OK;
    *ret_definition = is_json ? yyjson_doc_get_root(doc) : NULL;
    return TT_OK;
}

static int finish(struct tt_json_writer *w, struct tt_err *err)
{
    tt_json_object_end(w);
    return tt_buf_ok(w->buf) ? TT_OK : TT_FAIL(err, TT_ETOOLARGE, "the result is too large");
}

int tt_definition_validate(const struct tt_definition_call *call, struct tt_buf *out,
                           struct tt_err *err)
{
    TT_AUTO(tt_asl_machine) machine = NULL;
    struct tt_json_writer w;
    struct state_graph graph;
    yyjson_val *definition = NULL;
    tt_json_begin(&w, out);
    tt_json_object(&w, NULL);
    tt_json_c(&w, "kind", "WorkflowValidation");
    int r = validate(call, &w, &machine, &definition, err);
    if (r != TT_OK) {
        return r;
    }
    r = state_graph_build(call->arena, definition, &graph, err);
    if (r != TT_OK) {
        return r;
    }
    state_graph_write(&w, &graph);
    return finish(&w, err);
}

/* ---- test runs ---- */

static int read_mocks(struct test *test, struct tt_err *err)
{
    yyjson_val *mocks = yyjson_obj_get(test->call->request, "mocks"), *mock;
    size_t i, count;
    if ((mocks != NULL && !yyjson_is_arr(mocks)) || yyjson_arr_size(mocks) > MOCKS_MAX) {
        return TT_FAIL(err, TT_EBADREQUEST, "mocks: must be a list of at most %d", MOCKS_MAX);
    }
    yyjson_arr_foreach(mocks, i, count, mock)
    {
        if (!yyjson_is_str(yyjson_obj_get(mock, "state")) ||
            yyjson_is_str(yyjson_obj_get(mock, "output")) ==
                yyjson_is_str(yyjson_obj_get(mock, "error"))) {
            return TT_FAIL(err, TT_EBADREQUEST,
                           "mocks[%zu]: must have the string state, and either output or error", i);
        }
        bool is_success = yyjson_is_str(yyjson_obj_get(mock, "output"));
        test->mocks[test->mock_count++] =
            (struct mock){.state = tt_json_get_str(mock, "state"),
                          .result = tt_json_get_str(mock, is_success ? "output" : "error"),
                          .is_success = is_success};
    }
    return TT_OK;
}

/* Finds the mock for a state. A state's mocks are used in order, and the last one repeats. Returns
 * false if there is none. */
static bool find_mock(struct test *test, struct tt_str state, struct tt_asl_signal *ret)
{
    struct mock *found = NULL;
    test->spent += test->mock_count + 1;
    for (size_t i = 0; i < test->mock_count && (found == NULL || found->is_used); i++) {
        found = tt_str_eq(test->mocks[i].state, state) ? &test->mocks[i] : found;
    }
    if (found == NULL) {
        return false;
    }
    found->is_used = true;
    ret->kind = found->is_success ? TT_ASL_TASK_SUCCEEDED : TT_ASL_TASK_FAILED;
    ret->output = found->is_success ? found->result : TT_STR_NONE;
    ret->error = found->is_success ? TT_STR_NONE : found->result;
    return true;
}

/* Chooses the next signal: a mocked task result, or else the next deadline. Returns false if there
 * is neither. */
static bool next_signal(struct test *test, struct tt_asl_signal *ret)
{
    *ret = (struct tt_asl_signal){.kind = TT_ASL_TIME};
    for (size_t i = 0; i < test->pending_count; i++) {
        ret->task = test->pending[i].number;
        if (find_mock(test, test->pending[i].state, ret)) {
            test->pending[i] = test->pending[--test->pending_count];
            return true;
        }
    }
    if (test->outcome.wake_ms > test->run.env.now_ms) {
        test->run.env.now_ms = test->outcome.wake_ms;
    }
    return test->outcome.wake_ms > 0;
}

/* Records the events and the new tasks of the last step. */
static int record(struct test *test, struct tt_err *err)
{
    const struct tt_asl_outcome *outcome = &test->outcome;
    struct tt_json_writer *w = &test->events;
    for (size_t i = 0; i < outcome->event_count; i++) {
        tt_json_object(w, NULL);
        tt_json_u64(w, "id", outcome->events[i].id);
        tt_json_u64(w, "previous", outcome->events[i].previous);
        tt_json_u64(w, "timeMs", test->run.env.now_ms);
        tt_json_c(w, "type", outcome->events[i].type);
        if (outcome->events[i].details != NULL) {
            tt_json_raw(w, "details", TT_STR(""));
            tt_json_mut_write(w->buf, outcome->events[i].details);
        }
        tt_json_object_end(w);
    }
    test->spent += outcome->spent;
    size_t count = test->pending_count + outcome->task_count;
    struct tt_asl_task *pending = tt_arena_alloc(test->run.arena, (count + 1) * sizeof *pending);
    if (pending == NULL || !tt_buf_ok(w->buf)) {
        return TT_FAIL(err, TT_ETOOLARGE, "the execution exceeds the memory limit");
    }
    for (size_t i = 0; i < count; i++) {
        pending[i] =
            i < test->pending_count ? test->pending[i] : outcome->tasks[i - test->pending_count];
    }
    test->pending = pending;
    test->pending_count = count;
    return TT_OK;
}

static int run_test(struct test *test, struct tt_err *err)
{
    struct tt_asl_signal signal;
    uint64_t began_ns = tt_clock_thread_ns();
    int r = tt_asl_start(&test->run, &test->outcome, err);
    for (size_t steps = 0; r == TT_OK; steps++) {
        r = record(test, err);
        if (r != TT_OK || test->outcome.status != TT_ASL_RUNNING || !next_signal(test, &signal)) {
            return r;
        }
        if (steps == test->call->steps_max || test->spent > test->call->budget) {
            return TT_FAIL(err, TT_ETOOLARGE,
                           "the execution has not ended after %zu steps; check it for a loop that "
                           "the mocks never leave",
                           steps);
        }
        if (test->call->time_max_ms > 0 &&
            (tt_clock_thread_ns() - began_ns) / 1000000 >= test->call->time_max_ms) {
            return TT_FAIL(err, TT_ETOOLARGE, "the execution has used its CPU time after %zu steps",
                           steps);
        }
        test->run.env.seed++;
        r = tt_asl_step(&test->run, test->outcome.state, &signal, &test->outcome, err);
        if (r == TT_ENOTFOUND) { /* the task was aborted; the others continue */
            tt_err_init(err);
            test->outcome.event_count = test->outcome.task_count = 0;
            r = TT_OK;
        }
    }
    return r;
}

static int write_result(const struct test *test, struct tt_json_writer *w, yyjson_val *definition,
                        struct tt_err *err)
{
    const struct tt_asl_outcome *outcome = &test->outcome;
    const struct tt_timeline_options options = {.definition = definition};
    struct tt_str events = tt_buf_view(test->events.buf);
    struct tt_timeline *timeline = NULL;
    yyjson_doc *doc = NULL;
    tt_json_c(w, "status", tt_asl_status_name(outcome->status));
    if (outcome->output != NULL) {
        tt_json_raw(w, "output", TT_STR(""));
        tt_json_mut_write(w->buf, outcome->output);
    } else if (outcome->status != TT_ASL_RUNNING) {
        tt_json_str(w, "error", outcome->error);
        tt_json_str(w, "cause", outcome->cause);
    } else {
        tt_json_str(w, "missingMock",
                    test->pending_count > 0 ? test->pending[0].state : TT_STR(""));
    }
    tt_json_raw(w, "events", events);
    int r = tt_json_read_large(test->run.arena, events, events.len, &doc, err);
    if (r != TT_OK) {
        return r;
    }
    r = tt_timeline_new(test->run.arena, &options, &timeline, err);
    if (r != TT_OK) {
        return r;
    }
    tt_timeline_add(timeline, yyjson_doc_get_root(doc), 0);
    return tt_timeline_write(timeline, w, err);
}

static int test_machine(const struct tt_definition_call *call, const struct tt_asl_machine *machine,
                        yyjson_val *definition, struct tt_json_writer *w, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf events;
    struct tt_str name = tt_json_get_str(call->request, "name");
    yyjson_val *input = yyjson_obj_get(call->request, "input");
    struct test test = {.call = call,
                        .run = {.machine = machine,
                                .info = {.id = TT_STR("test"),
                                         .name = TT_STR("test"),
                                         .role = TT_STR(""),
                                         .machine_id = name.len > 0 ? name : TT_STR("test"),
                                         .machine_name = name.len > 0 ? name : TT_STR("test"),
                                         .input = input ? tt_json_str_of(input) : TT_STR("")},
                                .limits = &tt_asl_limits_default,
                                .arena = call->arena,
                                .env = call->env}};
    tt_buf_init(&events, call->events_size_max);
    if (input != NULL && !yyjson_is_str(input)) {
        return TT_FAIL(err, TT_EBADREQUEST, "input: must be a string that contains JSON");
    }
    int r = read_mocks(&test, err);
    if (r != TT_OK) {
        return r;
    }
    tt_json_begin(&test.events, &events);
    tt_json_array(&test.events, NULL);
    r = run_test(&test, err);
    tt_json_array_end(&test.events);
    return r != TT_OK ? r : write_result(&test, w, definition, err);
}

int tt_definition_test(const struct tt_definition_call *call, struct tt_buf *out,
                       struct tt_err *err)
{
    TT_AUTO(tt_asl_machine) machine = NULL;
    struct tt_json_writer w;
    yyjson_val *definition = NULL;
    tt_json_begin(&w, out);
    tt_json_object(&w, NULL);
    tt_json_c(&w, "kind", "WorkflowTest");
    int r = validate(call, &w, &machine, &definition, err);
    if (r == TT_OK && machine != NULL) {
        r = test_machine(call, machine, definition, &w, err);
    }
    return r != TT_OK ? r : finish(&w, err);
}
