/* Transitions out of a state: with a result, to a retrier or catcher, or to the end of the thread.
 *
 * Ownership: as in execution.h.
 * Thread: one.
 * Errors: as in execution.h. */
#ifndef LIB_ASL_FLOW_H
#define LIB_ASL_FLOW_H

#include "lib/asl/execution.h"

/* Returns the part of the current state's input that its InputPath selects: all of it if InputPath
 * is absent, and {} if it is null. Resets e->input to the raw input. Returns NULL on error. */
yyjson_mut_val *asl_effective_input(struct asl_eval *e, const struct asl_thread *t);
/* Returns the state's evaluated Arguments or Parameters, or e->input if it has none. Returns NULL
 * if `e` holds an error. */
yyjson_mut_val *asl_arguments(struct asl_eval *e, const struct asl_thread *t);
/* Reads an integer into *ret from the current state's `field` or through "<field>Path", which is
 * resolved against e->input. Accepts a numeric string only with JSONPath. Records an error if the
 * value is not an integer, is negative or, with JSONata, exceeds 99,999,999. Returns false if `e`
 * holds an error or neither field is present. *ret_is_present tells whether either is. */
bool asl_number(struct asl_eval *e, const struct asl_thread *t, const char *field, int64_t *ret,
                bool *ret_is_present);
/* Reports whether `val` (may be NULL) is within the size and depth limits of a payload. Records
 * States.DataLimitExceeded otherwise. Also returns false if `e` already holds an error. */
bool asl_fits(struct asl_execution *x, struct asl_eval *e, yyjson_mut_val *val);
/* Evaluates the Assign template `assign` (may be NULL) and returns the thread's variables merged
 * with the result in *ret_variables. The caller stores them in t->scope.variables when the state
 * exits, so the rest of the state sees the old values. Sets t->assigned to the new values. Returns
 * false on error or if the variables exceed the payload limit. */
bool asl_assign(struct asl_execution *x, struct asl_thread *t, struct asl_eval *e,
                yyjson_mut_val *assign, yyjson_mut_val **ret_variables);

/* Applies ResultSelector, Assign, ResultPath, OutputPath and Output to `result`, then moves to the
 * next state, or ends the thread if there is none. If a step fails, the output is too large or
 * `result` is NULL, fails the state with the error in `e` instead. */
void asl_leave(struct asl_execution *x, struct asl_thread *t, struct asl_eval *e,
               yyjson_mut_val *result);
/* Emits the StateExited event and queues the thread to enter the state `next` with `output` as its
 * input. Ends the thread with that output if next.ptr is NULL. */
void asl_transition(struct asl_execution *x, struct asl_thread *t, yyjson_mut_val *output,
                    struct tt_str next);

/* Schedules a retry of the failed state, after its backoff, if the first Retry entry that matches
 * `error` has attempts left. Returns whether it did. No entry matches States.Runtime, and
 * States.ALL does not match States.DataLimitExceeded. */
bool asl_retry(struct asl_execution *x, struct asl_thread *t, struct tt_str error);
/* Handles a state's failure without retrying: moves the thread to the Next state of the first Catch
 * entry that matches `error`. Fails the thread if none matches, or if the entry's Assign,
 * ResultPath or Output fails or its output is too large. No entry matches States.Runtime, and
 * States.ALL does not match States.DataLimitExceeded. */
void asl_catch(struct asl_execution *x, struct asl_thread *t, struct tt_str error,
               struct tt_str cause);
/* Handles a state's failure: schedules a retry if its Retry rules allow one. Otherwise moves to the
 * Next state of the matching Catch entry, or fails the thread, as asl_catch does. */
void asl_raise(struct asl_execution *x, struct asl_thread *t, struct tt_str error,
               struct tt_str cause);
/* Fails the current state with the evaluation error recorded in `e`, applying its Retry and Catch
 * rules. States.Runtime is never retried or caught. Sets is_full if `e` holds no error. */
void asl_raise_eval(struct asl_execution *x, struct asl_thread *t, const struct asl_eval *e);

/* Ends the whole execution with the terminal `status` and emits its event, such as ExecutionFailed.
 * Does not cancel outstanding tasks. */
void asl_finish(struct asl_execution *x, enum tt_asl_status status, struct tt_str error,
                struct tt_str cause);

#endif
