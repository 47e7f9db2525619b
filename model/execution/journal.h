/* Records the user-visible progress of an execution: the status of its Execution and the
 * append-only history. Both components that run steps use it: the API server when it stores a new
 * Execution (api/admission/plugins/workflow/execution.c), and the controller that continues it.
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

/* Returns the interpreter limits for executions of `machine`, a StateMachine or an Execution with
 * an inline definition. Payloads are limited to spec.maxPayloadBytes, at most 256 KiB. The limits
 * ensure that everything one step writes fits in a transaction. */
struct tt_asl_limits tt_journal_limits(yyjson_val *machine);

struct tt_journal {
    struct tt_object *object; /* borrowed; the Execution to update */
    uint64_t now_ms;          /* Unix time of everything recorded */
    struct tt_buf history;    /* unterminated history row; empty: no events */
    uint64_t first_event;     /* id of the first event in `history` */
};
/* Initializes a journal with no events for the Execution `object`, which it borrows until
 * tt_journal_close. `now_ms`, the Unix time in milliseconds, is the timestamp of everything that
 * the journal records. */
void tt_journal_open(struct tt_journal *journal, struct tt_object *object, uint64_t now_ms);
/* Frees the journal's history row. Writes nothing to the store. */
void tt_journal_close(struct tt_journal *journal);

/* Sets the dotted `field` of an Execution to the Unix time `wall_ms`, as an RFC 3339 string that
 * keeps the milliseconds, which Step Functions clients expect (older servers wrote whole seconds).
 * Returns false if the arena is full. */
bool tt_journal_set_time(const struct tt_object *execution, const char *field,
                         uint64_t wall_ms) TT_MUST_USE;
/* Records the start of the journal's Execution: sets status.startTime unless it is already set, and
 * status.machineRevision unless machine_revision is 0. Call it before the first step. Returns false
 * if the arena is full. */
bool tt_journal_start(const struct tt_journal *journal, uint64_t machine_revision) TT_MUST_USE;
/* Appends the events of one interpreter step to the journal's history row (tt_journal_row), and
 * sets the Execution's status.state to the last state entered and status.eventCount to the last
 * event's id. Also updates status.mapRuns. Events that do not fit in the row are truncated or
 * omitted, which is not an error. Returns false if the arena is full. */
bool tt_journal_step(struct tt_journal *journal, const struct tt_asl_outcome *outcome) TT_MUST_USE;
/* Sets the Execution's status.phase from `outcome` and, if it has finished, its result,
 * status.completionTime and Complete condition. Does nothing once status.completionTime is set.
 * Returns false if the arena is full. */
bool tt_journal_phase(const struct tt_journal *journal,
                      const struct tt_asl_outcome *outcome) TT_MUST_USE;
/* Terminates the JSON of the recorded events and returns it, for storing as one history row. The
 * buffer is valid until tt_journal_close. Call it at most once, and only if journal->history is not
 * empty; no step may be recorded afterwards. */
const struct tt_buf *tt_journal_row(struct tt_journal *journal);
/* Returns the ID under which to store the journal's events in TT_HISTORY_TABLE. The ID is in the
 * object's arena, or "" if that is full. */
struct tt_str tt_journal_row_id(const struct tt_journal *journal);
/* A request for one page of a history, and its progress. Pass it to tt_journal_expand for each row
 * in order, or in reverse order if is_reverse is set. */
struct tt_journal_page {
    uint64_t from;    /* id of the first event; 0: the start */
    bool is_reverse;  /* newest event first */
    size_t count_max; /* maximum number of events */
    size_t size_max;  /* soft limit on `out`; one event always fits */
    bool omits_data;  /* leave out the details for which tt_journal_is_data is true */
    size_t count;     /* events so far */
    uint64_t next;    /* first id of the next page; 0: none */
};
/* Appends the events in `row`, a stored chunk of the history of `execution`, to `out` as
 * comma-separated JSON, and restores the data that the row omits. `page` limits the events; NULL
 * appends all. A comma precedes the first event unless `out` is empty or ends with '['. The caller
 * resets scratch and checks `out` for overflow. Returns TT_ECORRUPT for a malformed row. */
int tt_journal_expand(struct tt_buf *out, struct tt_str row, yyjson_val *execution,
                      struct tt_journal_page *page, struct tt_arena *scratch,
                      struct tt_err *err) TT_MUST_USE;

/* Reports whether a member of an event's details is an input, an output or variables. */
bool tt_journal_is_data(struct tt_str name);
/* Converts the details of an event from tt_journal_expand to the Step Functions format. Omits
 * inputs, outputs and variables unless has_data is set. Returns NULL if out of memory. */
yyjson_mut_val *tt_journal_event_details(yyjson_mut_doc *doc, yyjson_val *event, bool has_data);

/* Reports whether a store row is unlikely to be read again: a history row, or an Execution whose
 * JSON contains "completionTime". This runs on every write, so it is only a substring test. A false
 * positive merely makes a running execution slower to read. */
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
/* Returns the Execution's status.machineRevision, the store revision of the definition that it
 * runs, or 0 if it has none. */
uint64_t tt_journal_revision(const struct tt_object *execution);
/* Returns a reference to the StateMachine or version that the execution runs. Strings are allocated
 * in the object's arena. */
struct tt_object_ref tt_journal_machine(const struct tt_object *execution);
/* Returns the ID of the Execution's row `part` ("state", "tasks") in TT_EXECUTION_TABLE. The ID is
 * in the object's arena, or "" if that is full. */
struct tt_str tt_journal_part_id(const struct tt_object *execution, const char *part);
/* Returns the same ID for the Execution with this uid and status.machineRevision. */
struct tt_str tt_journal_part_row(struct tt_arena *arena, struct tt_str uid, uint64_t revision,
                                  const char *part);
/* Returns the ID in TT_MACHINE_TABLE of the StateMachine snapshot that the Execution runs. The ID
 * is in the object's arena, or "" if that is full. */
struct tt_str tt_journal_machine_id(const struct tt_object *execution);
/* Returns the ID in TT_MACHINE_TABLE of the snapshot of a StateMachine at a store revision. The ID
 * is in the arena, or "" if that is full. */
struct tt_str tt_journal_machine_row(struct tt_arena *arena, const struct tt_object_ref *machine,
                                     uint64_t revision);
/* Records whether the execution is idle, meaning that only a timer or a spec change can advance it.
 * If so, sets status.observedGeneration and status.wakeTime (after it ends, the TTL expiry, if
 * any), and the controller skips it until then. Removes both if is_idle is false, a stop or redrive
 * is pending, or it is running without a timer. Returns false if the arena is full. */
bool tt_journal_set_idle(const struct tt_object *object, const struct tt_asl_outcome *outcome,
                         bool is_idle) TT_MUST_USE;
#define TT_EXECUTION_FINALIZER "workflow.tutti.dev/state"
/* Adds (is_present) or removes the finalizer that keeps an Execution until its internal store rows
 * are deleted. Returns false if the arena is full. */
bool tt_journal_set_finalizer(const struct tt_object *object, bool is_present) TT_MUST_USE;

/* Returns the name prefix of the execution's Tasks, which is followed by "-" and a number. It
 * includes part of the UID, so a recreated execution with the same name creates different Tasks.
 * The prefix is in the object's arena, or "" if that is full. */
struct tt_str tt_journal_task_prefix(const struct tt_object *execution);
/* Returns the Execution's data for the Step Functions context object ($$). `machine` is its
 * StateMachine. Strings are in the object's arena or borrowed from `machine`. */
struct tt_asl_execution_info tt_journal_context(const struct tt_object *execution,
                                                yyjson_val *machine);

#endif
