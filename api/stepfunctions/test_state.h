/* One state that is tried out: what trial_check.c finds, trial.c works with and trial_task.c has
 * done.
 *
 * Ownership: all lies in the call's arena. Thread: the worker's. Errors: told by states_fail. */
#ifndef API_STEPFUNCTIONS_TEST_STATE_H
#define API_STEPFUNCTIONS_TEST_STATE_H

#include "api/stepfunctions/call.h"
#include "lib/asl/asl.h"

struct trial {
    struct states_call *call;               /* borrowed */
    struct tt_str name;                     /* of the state */
    yyjson_mut_val *state;                  /* what is run: a Map or Parallel as a Task */
    yyjson_mut_val *given;                  /* what the definition says of it */
    struct tt_str type;                     /* of it */
    struct tt_str input;                    /* that it gets; JSON */
    yyjson_val *mock;                       /* NULL: none */
    yyjson_val *configuration;              /* NULL: none */
    struct tt_asl_outcome now;              /* after the last step */
    uint64_t tried_ms;                      /* when it began last, which takes no time */
    struct tt_str taken;                    /* what a Map's InputPath leaves of its input */
    yyjson_mut_val *items;                  /* of a Map; NULL: none, or not known */
    const struct tt_asl_event *exit, *next; /* it was left, and where to; NULL: not */
    struct tt_str result;                   /* of its task, as JSON; "": none */
    struct tt_str error, cause;             /* that its task fails with; ptr NULL: it does not */
    void (*go_on)(struct trial *trial);     /* once its task is done */
};

/* Finds the state and checks all that came with it; false: told what is wrong. */
bool trial_check(struct trial *trial);

bool trial_is_map(const struct trial *trial);
bool trial_is_fan(const struct trial *trial);            /* Map or Parallel */
yyjson_mut_val *trial_result(const struct trial *trial); /* NULL: none that is JSON */
/* Has the task done, for up to 5 minutes; go_on finds its result or error. */
void trial_do_task(struct trial *trial, void (*go_on)(struct trial *trial));
/* Of an HTTP task that was done, at level TRACE: what was sent and what came, but for what
 * credentials add. False: no memory. */
bool trial_tell_http(const struct trial *trial, yyjson_mut_val *data, yyjson_mut_val *parameters);
struct tt_str trial_text(const struct states_call *call, yyjson_mut_val *value); /* "": no room */
/* An object that the client gave as text; NULL: none. */
yyjson_mut_val *trial_given(const struct states_call *call, const char *member);

#endif
