/* One pass over an Execution: what the parts of its plan share.
 *
 * Ownership: everything lies in the pass but the machine. Thread: the plan's. Errors: those of
 * passes (engine/pass.h). */
#ifndef RECONCILER_WORKFLOW_STEP_H
#define RECONCILER_WORKFLOW_STEP_H

#include "model/execution/journal.h"
#include "model/kinds/workflow/workflow.h"
#include "reconciler/engine/index.h"
#include "reconciler/engine/pass.h"

#define WORKFLOW_API   "workflow.tutti.dev/v1"
#define WORKFLOW_GROUP "workflow.tutti.dev"

struct play {
    struct tt_pass *pass;           /* borrowed */
    struct tt_view view;            /* the Execution */
    const struct tt_index *inner;   /* borrowed; for play_may_start */
    struct tt_object object;        /* its copy, for status and finalizers */
    struct tt_asl_machine *machine; /* owned; NULL: not needed yet */
    struct tt_asl_limits limits;    /* of the machine */
    struct tt_asl_run run;          /* what steps are taken with */
    struct tt_asl_outcome now;      /* after the last step; its state: "" when it has ended */
    yyjson_mut_val *tasks;          /* those that matter still: a list of objects, see tasks.c */
    uint64_t wake_ms;               /* when time goes on for it; 0: never */
    struct tt_journal journal;      /* what is told of this pass's steps */
    uint64_t history_size;          /* bytes of all rows, about */
    bool has_stepped;               /* there is something new to write */
    bool is_unfinished;             /* more is to be done than fits into this pass */
};

/* Takes a step; one that nobody waits for any more is none. */
int play_step(struct play *play, const struct tt_asl_signal *signal,
              struct tt_err *err) TT_MUST_USE;

/* Nothing is to be done about an Execution but by time (tt_journal_rest); ret_wake_ms: Unix time,
 * 0: not even then. */
bool play_rests(const struct tt_view *view, uint64_t *ret_wake_ms);
/* Another execution in this one. */
bool play_may_start(const struct play *play);
/* The one around all others that this one stands in; itself, if there is none. */
struct tt_str play_outermost(const struct tt_view *view);
/* Its time is over: it goes with all its rows, unless somebody else holds it. Needs pass, view and
 * object only. */
int play_expire(struct play *play, struct tt_err *err) TT_MUST_USE;

/* tasks.c: a text of an object; an empty one says nothing: TT_STR_NONE. */
struct tt_str play_text(const struct tt_view *view, const char *field);
/* Adds what the last step wants done, and gives up what it does not want any more. */
int tasks_take_in(struct play *play, struct tt_err *err) TT_MUST_USE;
/* Hears what workers say of the tasks, a step each. */
int tasks_hear(struct play *play, struct tt_err *err) TT_MUST_USE;
/* Makes and removes Task objects, as many as there is room for. */
int tasks_settle(struct play *play, struct tt_err *err) TT_MUST_USE;

/* doer.c: what is remembered of a new task, with the spec of its object as `make`; NULL: no room.
 */
yyjson_mut_val *doer_remember(const struct play *play, const struct tt_asl_task *task);
/* The text of a value, in the pass; "null" for none. */
struct tt_str play_json(const struct play *play, yyjson_val *val);
/* object_task.c: tasks that act on objects: nothing stands for them. */
bool doer_is_ourselves(yyjson_mut_val *task);
yyjson_mut_val *object_task_remember(const struct play *play, const struct tt_asl_task *task);
struct tt_object_ref object_task_ref(const struct play *play, yyjson_mut_val *task);
int object_task_do(struct play *play, yyjson_mut_val *task, struct tt_err *err) TT_MUST_USE;
bool object_task_hear(const struct play *play, yyjson_mut_val *task, const struct tt_view *view,
                      struct tt_asl_signal *signal);
/* For steps (tt_asl_run): false for an activity, by its ARN, that nobody has made. Play: a pass. */
bool doer_has_activity(void *play, struct tt_str resource);
/* The kind of the object, and the object. */
const char *doer_kind(yyjson_mut_val *task);
struct tt_object_ref doer_ref(const struct play *play, yyjson_mut_val *task);
/* What the object (its item NULL: there is none) says that was not heard before; false: nothing. */
bool doer_hear(const struct play *play, yyjson_mut_val *task, const struct tt_view *view,
               struct tt_asl_signal *signal);
/* Nobody waits for it any more. */
int doer_dismiss(const struct play *play, yyjson_mut_val *task, const struct tt_view *view,
                 struct tt_err *err) TT_MUST_USE;
/* history.c: how many rows there are. */
size_t history_count(const struct play *play);
/* How large all rows are; a running execution remembers it. */
int history_measure(struct play *play, struct tt_err *err) TT_MUST_USE;
/* Makes room for them; once in a pass, before the size of all is written down. */
int history_trim(struct play *play, struct tt_err *err) TT_MUST_USE;
/* Writes them, if there is room behind all other writes of the pass. */
int history_write(struct play *play, struct tt_err *err) TT_MUST_USE;
/* Takes rows away; false: there are more. */
int history_remove(struct play *play, bool *ret_is_gone, struct tt_err *err) TT_MUST_USE;

#endif
