/* What an execution leaves behind for people: the status of its Execution, and the history, rows
 * that are only added. Whoever takes a step writes it down here: the server that stores a new
 * Execution (api/admission/plugins/execution.c), and the reconciler that takes it on.
 *
 * Ownership: borrows the object and the outcomes; owns the text of a row. Thread: the object's.
 * Errors: false when the object's arena is full. */
#ifndef MODEL_EXECUTION_JOURNAL_H
#define MODEL_EXECUTION_JOURNAL_H

#include "lib/asl/asl.h"
#include "model/object/keys.h"
#include "model/object/object.h"

/* Bytes of spec.definition and spec.variables of an Execution that is its own StateMachine. */
enum { TT_JOURNAL_OWN_SIZE_MAX = 128 << 10 };

/* What executions of a StateMachine may take, wherever they run: all that one step writes fits into
 * a transaction. */
struct tt_asl_limits tt_journal_limits(yyjson_val *machine);

struct tt_journal {
    struct tt_object *object; /* borrowed: an Execution; its status is written */
    uint64_t now_ms;          /* Unix time, of all that is written */
    struct tt_buf history;    /* the row of these steps, but for its end; "": no event yet */
    uint64_t first_event;     /* in it */
};
void tt_journal_open(struct tt_journal *journal, struct tt_object *object, uint64_t now_ms);
void tt_journal_close(struct tt_journal *journal);

/* A time of its status, to the millisecond, as clients of Step Functions are told it; those that
 * older servers wrote have seconds only. */
bool tt_journal_time(const struct tt_object *execution, const char *field,
                     uint64_t wall_ms) TT_MUST_USE;
/* status.startTime, unless whoever made it was told one already, and the revision of the
 * StateMachine (0: there is none), before the first step. */
bool tt_journal_start(const struct tt_journal *journal, uint64_t machine_revision) TT_MUST_USE;
/* The events of a step: the newest into the status, all of them into the history. */
bool tt_journal_step(struct tt_journal *journal, const struct tt_asl_outcome *now) TT_MUST_USE;
/* Its phase; of one that has ended, how. Once: an end stays as it was told. */
bool tt_journal_phase(const struct tt_journal *journal,
                      const struct tt_asl_outcome *now) TT_MUST_USE;
/* The history's row, complete: no step follows; and its id in the table (TT_HISTORY_TABLE), in the
 * object's arena: "" when that is full. */
const struct tt_buf *tt_journal_row(struct tt_journal *journal);
struct tt_str tt_journal_row_id(const struct tt_journal *journal);
/* What is wanted of a history, and how far that is; of all rows in their order, or the last one
 * first. */
struct tt_journal_page {
    uint64_t from;    /* the first event, by id; 0: whichever comes first */
    bool is_reverse;  /* the newest one first */
    size_t count_max; /* events */
    size_t size_max;  /* bytes of `out`: beyond, no further event is told; one always is */
    size_t count;     /* events so far */
    uint64_t next;    /* of the next page; 0: none was left out */
};
/* Appends the events of such a row, with all that was left out of it, and a comma between them.
 * execution: its object; page: NULL: all of them; scratch: emptied by whoever calls. TT_ECORRUPT:
 * it is none. */
int tt_journal_tell(struct tt_buf *out, struct tt_str row, yyjson_val *execution,
                    struct tt_journal_page *page, struct tt_arena *scratch,
                    struct tt_err *err) TT_MUST_USE;

/* The details of an event, as tt_journal_tell writes it, in the words of Step Functions; without
 * data: nothing of what went in and out. NULL: no memory. */
yyjson_mut_val *tt_journal_words(yyjson_mut_doc *doc, yyjson_val *event, bool has_data);

/* Whether hardly anybody will read this row of the store again: an Execution that has ended, or a
 * part of a history. By a glance, for each write: an input that looks like an end only makes a
 * running execution slower to read. */
bool tt_journal_is_cold(struct tt_str key, struct tt_str json);

/* What its next step needs, by status.machineRevision:
 *
 *   t/machines/<namespace>.<name>.<revision>   the StateMachine as it was then, or the version of
 *                                              one: one row for all executions that began with it
 *   t/executions/<revision>.<uid>.state        the language's own text
 *   t/executions/<revision>.<uid>.tasks        the reconciler's, while there are some
 *
 * An Execution that says itself what it does (spec.definition) is its own StateMachine: it has no
 * row in the first table, and its own revision. What it does is in each write of the object, so it
 * has a limit (TT_JOURNAL_OWN_SIZE_MAX).
 *
 * So a range says whether anybody still needs a StateMachine as it was. Executions that began
 * before ADR 0135 have no revision; their rows are t/executions/<uid>.<part>, and "machine"
 * is one of the parts. Ids lie in the object's arena: "" when that is full. */
#define TT_EXECUTION_TABLE "executions"
#define TT_MACHINE_TABLE   "machines"
uint64_t tt_journal_revision(const struct tt_object *execution); /* 0: none */
/* The StateMachine that it runs, or the version of one; texts lie in the object's arena. */
struct tt_object_ref tt_journal_machine(const struct tt_object *execution);
struct tt_str tt_journal_part_id(const struct tt_object *execution, const char *part);
struct tt_str tt_journal_machine_id(const struct tt_object *execution);
/* The same for a StateMachine. */
struct tt_str tt_journal_machine_row(struct tt_arena *arena, const struct tt_object_ref *machine,
                                     uint64_t revision);
/* Whether only the time, or a change of its spec, makes it go on: then status.observedGeneration
 * says so and status.wakeTime when, and nobody looks at it before. */
bool tt_journal_rest(const struct tt_object *object, const struct tt_asl_outcome *now,
                     bool rests) TT_MUST_USE;
/* The finalizer by which no row outlives its object; whether it is wanted. */
bool tt_journal_hold(const struct tt_object *object, bool holds) TT_MUST_USE;

/* What names of its Tasks begin with, before "-" and their number: of its own for each execution,
 * so that a successor of the same name makes others. */
struct tt_str tt_journal_task_prefix(const struct tt_object *execution);
/* What its context object tells of the execution; texts lie in the object's arena. */
struct tt_asl_begin tt_journal_context(const struct tt_object *execution, yyjson_val *machine);

#endif
