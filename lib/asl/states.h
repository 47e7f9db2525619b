/* The behavior of each state type when its thread runs, and of a Wait state when its timer fires.
 *
 * Ownership: as in execution.h.
 * Thread: one.
 * Errors: as in execution.h. */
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

/* ---- task.c ---- */

void asl_run_task(struct asl_execution *x, struct asl_thread *t);
/* Schedules a task that calls `resource` with `input` for a Map Run's thread, and stores its number
 * in t->job. The thread stays in ASL_FANOUT. The task has no history events and no timeout. */
void asl_request(struct asl_execution *x, struct asl_thread *t, struct tt_str resource,
                 yyjson_mut_val *input);
/* Cancels the task of `t` because it or its heartbeat timed out, and fails the Task state with
 * States.Timeout, applying its Retry and Catch rules. A missed heartbeat before the deadline fails
 * with States.HeartbeatTimeout instead if one of those rules names that error. Only postpones the
 * timer during the grace period after downtime. */
void asl_task_due(struct asl_execution *x, struct asl_thread *t);
/* Applies a worker's report on a task (such as success, failure or a heartbeat) to the branch `t`
 * that waits for it. If the output of a success cannot be parsed, returns TT_EBADREQUEST or
 * TT_ETOOLARGE, with no effect. The invalid output of a submission is ignored. */
int asl_task_signal(struct asl_execution *x, struct asl_thread *t,
                    const struct tt_asl_signal *signal, struct tt_err *err) TT_MUST_USE;
/* Adds the number of the thread's task to the step's list of cancelled tasks. Does not change the
 * thread. */
void asl_cancel_task(struct asl_execution *x, struct asl_thread *t);

/* ---- parallel.c: Parallel and Map ---- */

void asl_run_parallel(struct asl_execution *x, struct asl_thread *t);
void asl_run_map(struct asl_execution *x, struct asl_thread *t);
/* Advances a Parallel or Map state: collects the finished branches, starts more Map items and
 * completes the state once all are done. Fails the state if a branch has failed, unless a
 * distributed Map tolerates the failure. */
void asl_continue_fanout(struct asl_execution *x, struct asl_thread *t);
/* Prepares the thread of an unsuccessful execution for a redrive: resets it to enter its current
 * state again, with no retries counted. A Parallel or Map state that has started keeps its
 * progress, and only its unsuccessful children are rewound. Does not queue any thread. */
void asl_rewind(struct asl_execution *x, struct asl_thread *t);
/* Adds the estimated state size of the running Map items below `t` to x->held, and queues every Map
 * Run and the Map states that can start more items. Call it once on the root thread, after
 * asl_load. */
void asl_schedule_maps(struct asl_execution *x, struct asl_thread *t);
/* Queues the Parallel and Map states at and below `t` to continue in a redrive. The execution must
 * have been rewound with asl_rewind. Does nothing if `t` is not waiting for branches or items. */
void asl_resume_fanout(struct asl_execution *x, struct asl_thread *t);

#endif
