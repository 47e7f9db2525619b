/* What a state does when its thread gets its turn, by type; Wait also when its time has come.
 *
 * Ownership, thread, errors: as execution.h. */
#ifndef LIB_ASL_STATES_H
#define LIB_ASL_STATES_H

#include "lib/asl/execution.h"

void asl_enter(struct asl_execution *x, struct asl_thread *t);

void asl_run_pass(struct asl_execution *x, struct asl_thread *t);
void asl_run_succeed(struct asl_execution *x, struct asl_thread *t);
void asl_run_fail(struct asl_execution *x, struct asl_thread *t);
void asl_run_choice(struct asl_execution *x, struct asl_thread *t);
void asl_run_wait(struct asl_execution *x, struct asl_thread *t);
void asl_end_wait(struct asl_execution *x, struct asl_thread *t);

/* task.c */
void asl_run_task(struct asl_execution *x, struct asl_thread *t);
void asl_task_due(struct asl_execution *x, struct asl_thread *t); /* too late or silent too long */
/* TT_EBADREQUEST: the output is no JSON, and nothing has happened. */
int asl_task_signal(struct asl_execution *x, struct asl_thread *t,
                    const struct tt_asl_signal *signal, struct tt_err *err) TT_MUST_USE;
/* The task of a thread that is given up. */
void asl_cancel_task(struct asl_execution *x, struct asl_thread *t);

/* fan.c: Parallel and Map */
void asl_run_parallel(struct asl_execution *x, struct asl_thread *t);
void asl_run_map(struct asl_execution *x, struct asl_thread *t);
void asl_go_on_fan(struct asl_execution *x, struct asl_thread *t); /* some have ended */
/* Of an execution that ended without success: back to before the state that it is in; in a Parallel
 * or Map only those threads that did not succeed. */
void asl_rewind(struct asl_thread *t);
/* In an execution that was loaded: how much the threads of Maps hold, and which Maps begin more. */
void asl_look_for_room(struct asl_execution *x, struct asl_thread *t);
/* Goes on from there. */
void asl_resume_fan(struct asl_execution *x, struct asl_thread *t);

#endif
