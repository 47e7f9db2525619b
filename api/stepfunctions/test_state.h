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

struct trial {
    struct states_call *call;               /* borrowed */
    struct tt_str name;                     /* name of the state */
    yyjson_mut_val *state;                  /* as run; a Map or Parallel becomes a Task */
    yyjson_mut_val *given;                  /* the state as defined */
    struct tt_str type;                     /* the state's Type */
    struct tt_str input;                    /* the state's input, as JSON */
    yyjson_val *mock;                       /* NULL: none */
    yyjson_val *configuration;              /* NULL: none */
    struct tt_asl_outcome now;              /* outcome of the last step */
    uint64_t tried_ms;                      /* simulated start time of the last attempt */
    struct tt_str taken;                    /* a Map's input after InputPath */
    yyjson_mut_val *items;                  /* a Map's items; NULL: none or unknown */
    const struct tt_asl_event *exit, *next; /* exit and next entry events; NULL: none yet */
    struct tt_str result;                   /* the task's result as JSON; "": none */
    struct tt_str error, cause;             /* the task's failure; ptr NULL: none */
    void (*go_on)(struct trial *trial);     /* called when the task completes */
};

/* Finds the state and validates the request. Returns false after responding with an error. */
bool trial_check(struct trial *trial);

bool trial_is_map(const struct trial *trial);
bool trial_is_fan(const struct trial *trial);            /* Map or Parallel */
yyjson_mut_val *trial_result(const struct trial *trial); /* NULL: no valid JSON result */
/* Executes the task for up to 5 minutes, then calls done with its result or error set. */
void trial_do_task(struct trial *trial, void (*go_on)(struct trial *trial));
/* Adds the request and response of an executed HTTP task to data at inspection level TRACE, without
 * anything that credentials add. Returns false if out of memory. */
bool trial_tell_http(const struct trial *trial, yyjson_mut_val *data, yyjson_mut_val *parameters);
struct tt_str trial_text(const struct states_call *call, yyjson_mut_val *value); /* "": out of memory */
/* Parses a request member that holds a JSON object as a string. Returns NULL if it is absent or not
 * an object. */
yyjson_mut_val *trial_given(const struct states_call *call, const char *member);

#endif
