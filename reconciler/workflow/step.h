/* The state of one pass over an Execution, and the functions that the controller's files share.
 *
 * Ownership: everything except the compiled state machine is in the pass.
 * Thread: the engine's loop.
 * Errors: those of a pass (engine/pass.h). */
#ifndef RECONCILER_WORKFLOW_STEP_H
#define RECONCILER_WORKFLOW_STEP_H

#include "model/execution/journal.h"
#include "model/kinds/workflow/workflow.h"
#include "reconciler/engine/index.h"
#include "reconciler/engine/pass.h"

#define WORKFLOW_API   "workflow.tutti.dev/v1"
#define WORKFLOW_GROUP "workflow.tutti.dev"

struct execution_step {
    struct tt_pass *pass;           /* borrowed */
    struct tt_view view;            /* the Execution */
    const struct tt_index *nested;  /* borrowed; for step_may_start_child */
    struct tt_object object;        /* mutable copy */
    struct tt_asl_machine *machine; /* owned; NULL: not needed yet */
    struct tt_asl_limits limits;
    struct tt_asl_run run;     /* the interpreter's context */
    struct tt_asl_outcome now; /* of the last step; state "": finished */
    yyjson_mut_val *tasks;     /* records of the open tasks (tasks.c) */
    uint64_t wake_ms;          /* Unix time of the next timer; 0: none */
    struct tt_journal journal; /* history of this pass's steps */
    uint64_t history_size;     /* approximate bytes of all history rows */
    bool has_stepped;          /* there are changes to write */
    bool is_unfinished;        /* work remains for another pass */
};

/* Advances the execution by one signal. Ignores a signal that the execution no longer waits for. */
int step_advance(struct execution_step *step, const struct tt_asl_signal *signal,
                 struct tt_err *err) TT_MUST_USE;

/* Reports whether an Execution needs no pass before its wake time (see the journal). *ret_wake_ms
 * is that Unix time, or 0 if there is none. */
bool step_is_idle(const struct tt_view *view, uint64_t *ret_wake_ms);
/* Reports whether the execution may start another child execution. */
bool step_may_start_child(const struct execution_step *step);
/* Returns the name of the root execution, which is its own if it is not nested. */
struct tt_str step_root_name(const struct tt_view *view);
/* Deletes an expired Execution with all its rows, or marks it for deletion if it has other
 * finalizers. Uses only pass, view and object. */
int step_expire(struct execution_step *step, struct tt_err *err) TT_MUST_USE;

/* Returns a string field of an object, or TT_STR_NONE if it is empty. */
struct tt_str step_text(const struct tt_view *view, const char *field);
/* Records the tasks that the last step scheduled and marks those that it cancelled. */
int tasks_update(struct execution_step *step, struct tt_err *err) TT_MUST_USE;
/* Reads the tasks' backing objects and takes one step per new event. */
int tasks_poll(struct execution_step *step, struct tt_err *err) TT_MUST_USE;
/* Creates and deletes backing objects, as many as fit in the pass. */
int tasks_sync(struct execution_step *step, struct tt_err *err) TT_MUST_USE;

/* Builds the record of a new task, with its object's spec in `make`. Returns NULL if the arena is
 * full. */
yyjson_mut_val *executor_record(const struct execution_step *step, const struct tt_asl_task *task);
/* Serializes a value in the pass's arena. NULL yields "null". */
struct tt_str step_json(const struct execution_step *step, yyjson_val *val);
/* Object tasks (object_task.c), which act on API objects directly and have no backing object. */
bool executor_is_builtin(yyjson_mut_val *task);
yyjson_mut_val *object_task_record(const struct execution_step *step,
                                   const struct tt_asl_task *task);
struct tt_object_ref object_task_ref(const struct execution_step *step, yyjson_mut_val *task);
int object_task_execute(struct execution_step *step, yyjson_mut_val *task,
                        struct tt_err *err) TT_MUST_USE;
bool object_task_poll(const struct execution_step *step, yyjson_mut_val *task,
                      const struct tt_view *view, struct tt_asl_signal *signal);
/* Implements tt_asl_run.has_resource: returns false for the ARN of an activity that does not exist.
 * `step` is a struct execution_step. */
bool executor_has_activity(void *step, struct tt_str resource);
/* Return the kind and the reference of a task's backing object. */
const char *executor_kind(yyjson_mut_val *task);
struct tt_object_ref executor_ref(const struct execution_step *step, yyjson_mut_val *task);
/* Fills `signal` with the task's next unprocessed event, or returns false if there is none.
 * view->item is NULL if the object does not exist. */
bool executor_poll(const struct execution_step *step, yyjson_mut_val *task,
                   const struct tt_view *view, struct tt_asl_signal *signal);
/* Cancels a task: deletes its backing object, or stops a synchronous child execution. */
int executor_cancel(const struct execution_step *step, yyjson_mut_val *task,
                    const struct tt_view *view, struct tt_err *err) TT_MUST_USE;
/* Returns the number of history rows. */
size_t history_count(const struct execution_step *step);
/* Computes history_size from the rows, for an execution that has not stored it. */
int history_measure(struct execution_step *step, struct tt_err *err) TT_MUST_USE;
/* Adds this pass's events to history_size and removes the oldest rows beyond the limit. Call it
 * once per pass, before history_size is written. */
int history_trim(struct execution_step *step, struct tt_err *err) TT_MUST_USE;
/* Writes this pass's events if they fit. Call it after all other writes. */
int history_write(struct execution_step *step, struct tt_err *err) TT_MUST_USE;
/* Removes a batch of history rows. Sets *ret_is_done if none remain. */
int history_remove(struct execution_step *step, bool *ret_is_done, struct tt_err *err) TT_MUST_USE;

#endif
