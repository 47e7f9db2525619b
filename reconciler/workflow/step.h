/* The state of one pass over an Execution, and the functions that the controller's files share.
 *
 * Ownership: everything except the compiled state machine is in the pass.
 * Thread: the engine's loop.
 * Errors: those of a pass (engine/pass.h). */
#ifndef RECONCILER_WORKFLOW_STEP_H
#define RECONCILER_WORKFLOW_STEP_H

#include "model/execution/journal.h"
#include "model/kinds/workflow/workflow.h"
#include "reconciler/engine/deputy.h"
#include "reconciler/engine/index.h"
#include "reconciler/engine/pass.h"

#define WORKFLOW_API   "workflow.tutti.dev/v1"
#define WORKFLOW_GROUP "workflow.tutti.dev"

struct execution_step {
    struct tt_pass *pass;           /* borrowed */
    struct tt_view view;            /* the Execution */
    const struct tt_index *nested;  /* borrowed; for step_may_start_child */
    struct tt_rbac **rbac;          /* borrowed from the controller; for tt_pass_identity */
    yyjson_val *source;             /* the StateMachine, version or Execution that it runs */
    struct tt_str paused;           /* why a task cannot start; "": none is waiting */
    struct tt_str unserved;         /* why a Task is not claimed; "": none is waiting */
    const char *unserved_reason;    /* static; NULL if `unserved` is "" */
    struct tt_object object;        /* mutable copy */
    struct tt_asl_machine *machine; /* owned; NULL: not needed yet */
    struct tt_asl_limits limits;
    struct tt_asl_run run;          /* the interpreter's context */
    struct tt_asl_outcome now;      /* of the last step; state "": finished */
    yyjson_mut_val *tasks;          /* records of the open tasks (tasks.c) */
    uint64_t wake_ms;               /* Unix time of the next timer; 0: none */
    struct tt_journal journal;      /* history of this pass's steps */
    uint64_t history_size;          /* approximate bytes of all history rows */
    bool has_stepped;               /* there are changes to write */
    bool is_interrupted;            /* sets TT_CONDITION_INTERRUPTED */
    bool is_unfinished;             /* work remains for another pass */
    struct step_identity *identity; /* of `source` (pause.c); NULL: not needed yet */
    uint64_t oversized_task;        /* number of the object task that exhausts the arena; 0: none */
};

/* Advances the workflow execution by passing one signal (such as a task's result) to the state
 * machine interpreter, and updates its journal, wake time and open tasks. Ignores a signal that the
 * execution no longer waits for. An interpreter error fails the execution with States.Runtime
 * instead of being returned. */
int step_advance(struct execution_step *step, const struct tt_asl_signal *signal,
                 struct tt_err *err) TT_MUST_USE;

/* Reports whether an Execution needs no reconciliation before status.wakeTime: it is not being
 * deleted and its status is for the current generation. *ret_wake_ms is that Unix time in
 * milliseconds, or 0 if there is none or the result is false. */
bool step_is_idle(const struct tt_view *view, uint64_t *ret_wake_ms);
/* Reports whether the execution may start another child execution: always for a root execution,
 * otherwise only while its root has fewer than 10,000 running descendants, not counting the
 * children that the root waits for. */
bool step_may_start_child(const struct execution_step *step);
/* Returns the name of the root execution, which is its own if no execution started it. */
struct tt_str step_root_name(const struct tt_view *view);
/* Deletes an expired Execution with all its internal records, or marks it for deletion if it has
 * other finalizers. If the history is too long for one pass, deletes only a batch of it and sets
 * step->is_unfinished. Keeps a protected Execution. Uses only the members pass, view and object of
 * `step` as input. */
int step_expire(struct execution_step *step, struct tt_err *err) TT_MUST_USE;

struct tt_observer;
/* Enqueues the Execution that owns a changed Task, and a previous owner. Uses a delay for a new
 * Task without a status and for the claim of the execution's only Task. Ignores the deletion of a
 * Task that has succeeded or failed. */
void enqueue_task_owner(struct tt_observer *observer, const struct tt_change *change);
/* Returns the delay of the pass for a change of `execution`, which is not idle: 1,000 ms if it is
 * running and not being deleted, its spec is unchanged, and its only open task is a Task that has
 * been created. Otherwise returns 0. */
uint64_t enqueue_execution_delay_ms(struct tt_observer *observer, const struct tt_change *change,
                                    const struct tt_view *execution);

/* Returns the string at the dotted path `field` of an object, or TT_STR_NONE if it is absent or
 * empty. */
struct tt_str step_text(const struct tt_view *view, const char *field);
/* Updates step->tasks, the execution's list of open tasks: adds those that the last interpreter
 * step scheduled and marks those that it cancelled, or all if the execution has ended. */
int tasks_update(struct execution_step *step, struct tt_err *err) TT_MUST_USE;
/* Reads the API objects that represent the execution's open tasks, and advances the execution once
 * for each new event, such as a task's completion. Calls unserved_examine for tasks without events.
 * Skips tasks that are not created yet or are marked for removal. Stops when the execution ends.
 * Also stops, and sets step->is_unfinished, after 32 tasks with events or once step->limits.budget
 * or half of the pass's arena is spent. */
int tasks_poll(struct execution_step *step, struct tt_err *err) TT_MUST_USE;
/* Advances the execution with the start event of its only open Task, if a worker has claimed it and
 * the delayed pass has not recorded that yet. Processes no other event, and does nothing unless
 * there is exactly one open task. Call it just before the execution is stopped. */
int tasks_record_claim(struct execution_step *step, struct tt_err *err) TT_MUST_USE;
/* Creates the API objects that represent the execution's new tasks, and executes new object tasks.
 * A task that task_authorize denies stays pending, without an error. Cancels the tasks marked for
 * removal (executor_cancel) and removes them from step->tasks. Sets step->is_unfinished if not all
 * fit in the pass. If step->oversized_task is set, only fails that task. */
int tasks_sync(struct execution_step *step, struct tt_err *err) TT_MUST_USE;

/* Checks that the state machine's identity may start `task`, an entry of step->tasks: write its
 * object, create its child Execution, use its connection Secret or AWSAccount, or publish to its
 * Topics. Records the accounts or the publisher in `task`. *ret_deputy is the identity, or NULL if
 * none is needed. On a denial or any other error, sets step->paused, requeues the execution and
 * returns false. */
bool task_authorize(struct execution_step *step, yyjson_mut_val *task,
                    const struct tt_deputy **ret_deputy);
/* Sets step->unserved and step->unserved_reason if `task`, the object that represents an open task,
 * is a Task that is unclaimed 4 s after its creation; before that, requeues the execution. Keeps an
 * earlier result of this pass. Ignores a Task that only holds a child execution's token. */
void unserved_examine(struct execution_step *step, const struct tt_view *task);
/* Sets the condition TaskUnserved to step->unserved, or removes it if that is empty or the
 * execution has ended. A change sets step->has_stepped, and a new message records a warning Event.
 * Returns false if the arena is full. */
bool unserved_report(struct execution_step *step) TT_MUST_USE;

/* Appends the entries of a newly scheduled task to step->tasks. The field `make` of an entry holds
 * the spec of the API object to create. Returns false if the arena is full. */
bool executor_record(const struct execution_step *step, const struct tt_asl_task *task) TT_MUST_USE;
/* Reports whether `task`, an entry of step->tasks, starts an execution that it does not own. */
bool executor_is_independent(yyjson_mut_val *task);
/* Stores the StartExecution response for `child`, the independent Execution that this pass creates,
 * in `task`. Returns false if the arena is full. */
bool executor_keep_response(const struct execution_step *step, yyjson_mut_val *task,
                            yyjson_mut_val *child) TT_MUST_USE;
/* Returns `val` as JSON text, allocated in the pass's arena. Returns "null" if `val` is NULL, the
 * text exceeds TT_OBJECT_SIZE_MAX or the arena is full. */
struct tt_str step_json(const struct execution_step *step, yyjson_val *val);
/* Reports whether `task`, an entry of step->tasks, is an object task (object:create, object:apply,
 * object:delete or object:run), which changes an API object directly and has no Task object. */
bool executor_is_builtin(yyjson_mut_val *task);
/* Builds the entry of step->tasks for a new object task, or returns NULL if the arena is full. */
yyjson_mut_val *object_task_record(const struct execution_step *step,
                                   const struct tt_asl_task *task);
/* Returns the reference of the API object that an object task changes. */
struct tt_object_ref object_task_ref(const struct execution_step *step, yyjson_mut_val *task);
/* Adds an object task's create, update or delete to the pass and sets step->is_unfinished. A
 * rejected write is recorded in `task` for object_task_poll, not returned; TT_EBUSY is returned. If
 * the task exhausts the pass's arena, sets step->oversized_task and returns TT_ETOOLARGE. If that
 * member is already set, only records the failure. */
int object_task_execute(struct execution_step *step, yyjson_mut_val *task,
                        struct tt_err *err) TT_MUST_USE;
/* Fills `signal` with the outcome of an executed object task; `view` is the object that it changed.
 * Returns false and requeues the execution while a .sync or object:run task waits for readiness,
 * completion or deletion. Otherwise returns true, for a failed task too. */
bool object_task_poll(const struct execution_step *step, yyjson_mut_val *task,
                      const struct tt_view *view, struct tt_asl_signal *signal);
/* Deletes the object that an object:run task created, once the task has ended or is cancelled.
 * Keeps a finished Job, a protected object and one that the execution does not own. Does nothing
 * for other object tasks. `view` must exist. */
int object_task_end(const struct execution_step *step, yyjson_mut_val *task,
                    const struct tt_view *view, struct tt_err *err) TT_MUST_USE;
/* Returns false if `resource` is the ARN of an activity that does not exist, and true otherwise,
 * even if the lookup fails. Implements tt_asl_run.has_resource; `step` is a struct
 * execution_step. */
bool executor_has_activity(void *step, struct tt_str resource);
/* Returns the kind of the API object that represents a workflow task: "Task", "Approval" or
 * "Execution". Returns "Object" for an object task. */
const char *executor_kind(yyjson_mut_val *task);
/* Returns the reference of the Task, Approval or child Execution that represents a workflow task
 * or, for an object task, of the object that it changes. */
struct tt_object_ref executor_ref(const struct execution_step *step, yyjson_mut_val *task);
/* Fills `signal` with the task's next unprocessed event, or returns false if there is none. Marks
 * start, submit and heartbeat events as processed in `task`. `view` is the API object that
 * represents the task; view->item is NULL if it does not exist, which fails the task unless it is
 * an object:delete task or has started an independent execution. */
bool executor_poll(const struct execution_step *step, yyjson_mut_val *task,
                   const struct tt_view *view, struct tt_asl_signal *signal);
/* Cancels a workflow task: deletes `view`, the API object that represents it, or stops a running
 * synchronous child execution. Calls object_task_end for an object task. Does nothing for any other
 * child execution, or an object that does not belong to the task. `view` must exist. */
int executor_cancel(const struct execution_step *step, yyjson_mut_val *task,
                    const struct tt_view *view, struct tt_err *err) TT_MUST_USE;
/* Returns the number of stored records of the execution's event history. Each record holds the
 * events of one pass. */
size_t history_count(const struct execution_step *step);
/* Computes step->history_size, the bytes of the execution's event history, from the stored records.
 * It is for an execution that has not stored that size. */
int history_measure(struct execution_step *step, struct tt_err *err) TT_MUST_USE;
/* Adds the size of this pass's events to step->history_size. Above TT_HISTORY_SIZE_MAX, deletes up
 * to four of the oldest records of the execution's event history and reduces history_size
 * accordingly. Call it once per pass, before history_size is written. */
int history_trim(struct execution_step *step, struct tt_err *err) TT_MUST_USE;
/* Writes this pass's events as a new record of the execution's history, or drops them if the
 * transaction is full. Call it after all other writes. */
int history_write(struct execution_step *step, struct tt_err *err) TT_MUST_USE;
/* Deletes up to 64 of the oldest records of the execution's event history. Sets *ret_is_done if
 * none remain. */
int history_remove(struct execution_step *step, bool *ret_is_done, struct tt_err *err) TT_MUST_USE;

#endif
