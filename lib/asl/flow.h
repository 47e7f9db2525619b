/* How a thread comes out of a state: with a result, to a catcher, or at its end.
 *
 * Ownership, thread, errors: as execution.h. */
#ifndef LIB_ASL_FLOW_H
#define LIB_ASL_FLOW_H

#include "lib/asl/execution.h"

/* What InputPath leaves of the state's input; NULL: failed. */
yyjson_mut_val *asl_effective_input(struct asl_eval *e, const struct asl_thread *t);
/* A number of a field or of what its path leads to; text with a number counts. False: failed, or
 * neither is there (*ret_is_there). */
bool asl_number(struct asl_eval *e, const struct asl_thread *t, const char *field, int64_t *ret,
                bool *ret_is_there);
/* False, with States.DataLimitExceeded: val is larger or deeper than a payload may be. */
bool asl_fits(struct asl_execution *x, struct asl_eval *e, yyjson_mut_val *val);
/* The thread's variables with those of an Assign (NULL: none): they hold from the next state on, so
 * that all else in this one still sees the old ones. False: failed. */
bool asl_assign(struct asl_execution *x, struct asl_thread *t, struct asl_eval *e,
                yyjson_mut_val *assign, yyjson_mut_val **ret_variables);

/* Result → ResultSelector, Assign, ResultPath, OutputPath → the next state. */
void asl_leave(struct asl_execution *x, struct asl_thread *t, struct asl_eval *e,
               yyjson_mut_val *result);
/* Leaves with an output as it is; next.ptr NULL: the thread ends. */
void asl_go(struct asl_execution *x, struct asl_thread *t, yyjson_mut_val *output,
            struct tt_str next);

/* The state failed: true when a retrier will run it again later. */
bool asl_retry(struct asl_execution *x, struct asl_thread *t, struct tt_str error);
/* The state failed for good: on to a catcher, or the thread fails with it. */
void asl_give_up(struct asl_execution *x, struct asl_thread *t, struct tt_str error,
                 struct tt_str cause);
/* One after the other. */
void asl_raise(struct asl_execution *x, struct asl_thread *t, struct tt_str error,
               struct tt_str cause);
/* Raises what an evaluation failed with. */
void asl_raise_eval(struct asl_execution *x, struct asl_thread *t, const struct asl_eval *e);

/* Ends the execution as a whole; its event is of the given type. */
void asl_finish(struct asl_execution *x, enum tt_asl_status status, struct tt_str error,
                struct tt_str cause);

#endif
