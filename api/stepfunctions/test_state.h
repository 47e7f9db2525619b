/* The state of one TestState call. test_state_check.c validates the request, test_state.c runs the
 * state, and test_state_task.c executes its task.
 *
 * Ownership: everything lives in the call's arena.
 * Thread: the worker's.
 * Errors: sent with states_fail. */
#ifndef API_STEPFUNCTIONS_TEST_STATE_H
#define API_STEPFUNCTIONS_TEST_STATE_H

#include "api/stepfunctions/call.h"
#include "lib/asl/asl.h"

struct test_state {
    struct states_call *call;                    /* borrowed */
    struct tt_str name;                          /* name of the state */
    yyjson_mut_val *state;                       /* as run; a Map or Parallel becomes a Task */
    yyjson_mut_val *defined;                     /* the state as defined */
    struct tt_str type;                          /* the state's Type */
    bool is_jsonata;                             /* the state's query language */
    bool inherits_jsonata;                       /* the whole definition uses JSONata */
    struct tt_str input;                         /* the state's input, as JSON */
    yyjson_val *mock;                            /* NULL: none */
    yyjson_val *configuration;                   /* NULL: none */
    struct tt_asl_outcome outcome;               /* outcome of the last step */
    uint64_t attempt_ms;                         /* simulated start time of the last attempt */
    struct tt_str map_input;                     /* a Map's input after InputPath */
    yyjson_mut_val *items;                       /* a Map's items; NULL: none or unknown */
    const struct tt_asl_event *exit, *next;      /* exit and next entry events; NULL: none yet */
    struct tt_str arguments;                     /* the task's input as JSON; "": none */
    struct tt_str result;                        /* the task's result as JSON; "": none */
    struct tt_str error, cause;                  /* the task's failure; ptr NULL: none */
    void (*done)(struct test_state *test_state); /* called when the task completes */
};

/* Finds the state that a TestState request is to run, and validates the request's mock, options,
 * context and variables. The caller sets test->call, mock, configuration and result first. Sets
 * name (always "StateName"), state, defined, type and the JSONata flags, and replaces an ItemReader
 * with test->items if mapItemReaderData is given. Returns false after responding with an error. */
bool test_state_validate(struct test_state *test);

bool test_state_is_map(const struct test_state *test);
/* Reports whether the state under test is a Map or Parallel state. */
bool test_state_is_fanout(const struct test_state *test);
/* Parses and returns the result of the tested state's task, or NULL if there is none or it is not
 * valid JSON. */
yyjson_mut_val *test_state_result(const struct test_state *test);
/* Starts a new Execution that runs the task of the state under test for up to 5 minutes. Later
 * calls `done` with test->result or test->error set. If the Execution cannot be created, responds
 * with an error and does not call `done`. */
void test_state_run_task(struct test_state *test, void (*done)(struct test_state *test_state));
/* Adds the members "request" (built from the task's resolved `parameters`) and "response" (if there
 * was one) of an executed HTTP task to the inspection data `data`, without anything that
 * credentials add. Adds nothing for other or mocked tasks, or unless inspectionLevel is TRACE.
 * Returns false if out of memory. */
bool test_state_add_http(const struct test_state *test, yyjson_mut_val *data,
                         yyjson_mut_val *parameters);
/* Serializes `value` as JSON text in the call's arena. Returns "" if out of memory. */
struct tt_str test_state_json(const struct states_call *call, yyjson_mut_val *value);
/* Parses a request member that holds a JSON object as a string. Returns NULL, without responding,
 * if it is absent, is invalid JSON, has duplicate keys or is not an object. */
yyjson_mut_val *test_state_object_arg(const struct states_call *call, const char *member);

#endif
