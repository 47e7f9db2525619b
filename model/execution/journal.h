/* Records the user-visible progress of an execution: the status of its Execution and the
 * append-only history. Both components that run steps use it: the API server when it stores a new
 * Execution (api/admission/plugins/execution.c), and the controller that continues it.
 *
 * Ownership: borrows the object and the outcomes; owns the text of the history row.
 * Thread: the object's.
 * Errors: false if the object's arena is full. */
#ifndef MODEL_EXECUTION_JOURNAL_H
#define MODEL_EXECUTION_JOURNAL_H

#include "lib/asl/asl.h"
#include "model/object/keys.h"
#include "model/object/object.h"

/* Maximum bytes of spec.definition and spec.variables in an Execution with an inline definition. */
enum { TT_JOURNAL_INLINE_SIZE_MAX = 128 << 10 };

/* Returns the limits for executions of a StateMachine, wherever they run. They ensure that
 * everything one step writes fits in a transaction. */
struct tt_asl_limits tt_journal_limits(yyjson_val *machine);

struct tt_journal {
    struct tt_object *object; /* borrowed; the Execution to update */
    uint64_t now_ms;          /* Unix time of everything recorded */
    struct tt_buf history;    /* unterminated history row; empty: no events */
    uint64_t first_event;     /* id of the first event in `history` */
};
void tt_journal_open(struct tt_journal *journal, struct tt_object *object, uint64_t now_ms);
void tt_journal_close(struct tt_journal *journal);

/* Sets a status timestamp with millisecond precision, as Step Functions clients expect. Timestamps
 * written by older servers have whole seconds. */
bool tt_journal_set_time(const struct tt_object *execution, const char *field,
                         uint64_t wall_ms) TT_MUST_USE;
/* Sets status.startTime, unless the creator was already given one, and status.machineRevision,
 * unless machine_revision is 0. Call before the first step. */
bool tt_journal_start(const struct tt_journal *journal, uint64_t machine_revision) TT_MUST_USE;
/* Appends the events of a step to the history, and updates status.state and status.eventCount. */
bool tt_journal_step(struct tt_journal *journal, const struct tt_asl_outcome *outcome) TT_MUST_USE;
/* Sets status.phase and, if the execution has finished, its result. A recorded result is never
 * changed. */
bool tt_journal_phase(const struct tt_journal *journal,
                      const struct tt_asl_outcome *outcome) TT_MUST_USE;
/* tt_journal_row terminates and returns the history row; no step may follow. tt_journal_row_id
 * returns the row's id in TT_HISTORY_TABLE, in the object's arena, or "" if the arena is full. */
const struct tt_buf *tt_journal_row(struct tt_journal *journal);
struct tt_str tt_journal_row_id(const struct tt_journal *journal);
/* A request for one page of a history, and its progress. Pass it to tt_journal_expand for each row
 * in order, or in reverse order if is_reverse is set. */
struct tt_journal_page {
    uint64_t from;    /* id of the first event; 0: the start */
    bool is_reverse;  /* newest event first */
    size_t count_max; /* maximum number of events */
    size_t size_max;  /* soft limit on `out`; one event always fits */
    size_t count;     /* events so far */
    uint64_t next;    /* first id of the next page; 0: none */
};
/* Appends the events of a history row to out, comma-separated, and restores the data that the row
 * omits. execution is the row's Execution. If page is NULL, appends all events. The caller resets
 * scratch. Returns TT_ECORRUPT for a malformed row. */
int tt_journal_expand(struct tt_buf *out, struct tt_str row, yyjson_val *execution,
                      struct tt_journal_page *page, struct tt_arena *scratch,
                      struct tt_err *err) TT_MUST_USE;

/* Converts the details of an event from tt_journal_expand to the Step Functions format. Omits
 * inputs, outputs and variables unless has_data is set. Returns NULL if out of memory. */
yyjson_mut_val *tt_journal_event_details(yyjson_mut_doc *doc, yyjson_val *event, bool has_data);

/* Reports whether a store row is unlikely to be read again: a finished Execution or a history row.
 * This runs on every write, so it is only a substring test. A false positive merely makes a running
 * execution slower to read. */
bool tt_journal_is_cold(struct tt_str key, struct tt_str json);

/* The rows that the next step needs, keyed by status.machineRevision:
 *   t/machines/<namespace>.<name>.<revision>   snapshot of the StateMachine or its version,
 *                                              shared by all executions started with it
 *   t/executions/<revision>.<uid>.state        the interpreter's state
 *   t/executions/<revision>.<uid>.tasks        the controller's tasks, if there are any
 * A range read therefore shows whether a snapshot is still in use.
 * An Execution with an inline definition (spec.definition) acts as its own StateMachine: it has no
 * snapshot row and uses its own revision. The definition is part of every write of the object, so
 * it is limited to TT_JOURNAL_INLINE_SIZE_MAX.
 * Executions started before ADR 0135 have no revision. Their rows are t/executions/<uid>.<part>,
 * and "machine" is one of the parts. Ids are allocated in the object's arena, and are "" if it is
 * full. */
#define TT_EXECUTION_TABLE "executions"
#define TT_MACHINE_TABLE   "machines"
uint64_t tt_journal_revision(const struct tt_object *execution); /* 0: none */
/* Returns a reference to the StateMachine or version that the execution runs. Strings are allocated
 * in the object's arena. */
struct tt_object_ref tt_journal_machine(const struct tt_object *execution);
struct tt_str tt_journal_part_id(const struct tt_object *execution, const char *part);
struct tt_str tt_journal_machine_id(const struct tt_object *execution);
/* Returns the id of the snapshot row of a StateMachine at a revision. */
struct tt_str tt_journal_machine_row(struct tt_arena *arena, const struct tt_object_ref *machine,
                                     uint64_t revision);
/* Records whether the execution is idle, meaning that only a timer or a spec change can advance it.
 * If so, sets status.observedGeneration and status.wakeTime, and the controller skips it until
 * then. Otherwise removes both. */
bool tt_journal_set_idle(const struct tt_object *object, const struct tt_asl_outcome *outcome,
                         bool is_idle) TT_MUST_USE;
/* Adds or removes the finalizer that prevents the execution's rows from outliving it. */
bool tt_journal_set_finalizer(const struct tt_object *object, bool is_present) TT_MUST_USE;

/* Returns the name prefix of the execution's Tasks, which is followed by "-" and a number. It
 * includes part of the UID, so a recreated execution with the same name creates different Tasks. */
struct tt_str tt_journal_task_prefix(const struct tt_object *execution);
/* Returns the execution's data for the context object. Strings are allocated in the object's
 * arena. */
struct tt_asl_execution_info tt_journal_context(const struct tt_object *execution,
                                                yyjson_val *machine);

#endif
