/* A Map Run is one attempt of a distributed Map state. It reads items a page at a time, groups them
 * into batches, runs one child thread per batch, and writes the results a file at a time. Its saved
 * size therefore does not depend on the number of items.
 *
 * The Map's thread stays in ASL_FANOUT. It has at most one task of its own, an S3 request, whose
 * effect is applied only when it succeeds, so that a redrive can repeat it.
 *
 * Ownership: as in execution.h.
 * Thread: one.
 * Errors: as in execution.h. */
#ifndef LIB_ASL_MAP_RUN_H
#define LIB_ASL_MAP_RUN_H

#include "base/json.h"
#include "lib/asl/execution.h"

#define ASL_S3_GET  "arn:aws:states:::s3:getObject"
#define ASL_S3_LIST "arn:aws:states:::s3:listObjectsV2"
#define ASL_S3_PUT  "arn:aws:states:::s3:putObject"

enum { ASL_RESULTS_FILE_SIZE = 64 << 10 }; /* bytes of results that fill a file */

enum asl_request { ASL_READ, ASL_WRITE_SUCCEEDED, ASL_WRITE_FAILED, ASL_WRITE_MANIFEST };

struct asl_map_counts {
    uint64_t started, succeeded, failed, written;
};
/* The results of one status that have not been written yet. */
struct asl_map_results {
    yyjson_mut_val *list;  /* of [child index, item count, value] */
    yyjson_mut_val *files; /* the size of each file written */
    uint64_t size;         /* approximate bytes of the values in `list` */
};

struct asl_map_run {
    /* The state's evaluated fields. A limit of 0 is no limit. */
    yyjson_mut_val *id;              /* the last part of the ARN */
    yyjson_mut_val *source, *target; /* parameters of ItemReader and ResultWriter; may be NULL */
    yyjson_mut_val *batch_input;     /* may be NULL */
    yyjson_mut_val *tolerated_percentage;
    uint64_t tolerated_count, concurrency, items_max, batch_items_max, batch_size_max;
    uint64_t start_ms;
    /* The reader. */
    yyjson_mut_val *pending; /* items that are in no batch yet; saved only with a source */
    yyjson_mut_val *headers; /* see struct asl_dataset */
    yyjson_mut_val *cursor;  /* the file's ETag, or the listing's continuation token */
    uint64_t offset, page_size, is_closed;
    uint64_t total;        /* items read */
    uint64_t is_read;      /* `total` is final */
    uint64_t selected;     /* items taken from `pending` */
    yyjson_mut_val *batch; /* inputs of the items that wait for their child */
    uint64_t batch_size;   /* bytes */
    struct asl_map_counts items, children;
    /* The writer. */
    struct asl_map_results results[2];    /* succeeded, failed */
    uint64_t request;                     /* enum asl_request of the thread's task */
    uint64_t writing_count, writing_size; /* results and bytes in that request */
    uint64_t is_written;                  /* the manifest exists */
    struct tt_str error, cause;           /* a failure that this step must raise; not saved */
};

/* ---- map_run.c ---- */

/* Creates the Map Run of `t`, emits MapRunStarted and queues the thread; starts no child yet. Call
 * asl_find_items with `e` first. If a field such as ItemReader cannot be evaluated, fails the state
 * instead, applying its Retry and Catch rules. `concurrency` 0 means 10,000. */
void asl_map_run_start(struct asl_execution *x, struct asl_thread *t, struct asl_eval *e,
                       uint64_t concurrency, double tolerated_percentage);
/* Collects finished children, starts more, schedules the next S3 request and reports the progress.
 * Completes the state once all items are done and any results are written. Aborts the children and
 * fails the state if a failure threshold is exceeded or the run has another error. */
void asl_map_run_continue(struct asl_execution *x, struct asl_thread *t);
/* Counts a finished child and appends its result to the run's unwritten results. A failed child has
 * a result only if asl_map_has_records. Does not unlink the child. */
void asl_map_run_record(struct asl_execution *x, struct asl_thread *t, struct asl_thread *child);
/* Stores the run's settings and counts in x->map_runs, replacing its earlier report in this step.
 * `phase` is "Running", "Succeeded", "Failed" or "Aborted". */
void asl_map_run_report(struct asl_execution *x, const struct asl_thread *t, const char *phase);

/* ---- map_io.c ---- */

struct tt_str asl_map_run_arn(struct asl_execution *x, const struct asl_thread *t);
/* Reports whether the run keeps records with a status, including those of failed children, and not
 * just outputs: its ResultWriter has a destination, or its Transformation is NONE. */
bool asl_map_has_records(const struct asl_thread *t);
/* Returns `val` as JSON text in the arena, or "" for NULL. Sets is_full and returns "" if the text
 * exceeds 4 MiB or the arena is exhausted. */
struct tt_str asl_map_text(struct asl_execution *x, yyjson_mut_val *val);
/* Schedules at most one S3 request, the first that is due of: writing a file of results, reading
 * more items, writing the manifest. The thread must have no task. `is_done` means that all items
 * have been read and have finished. Sets the run's `error` if the results exceed a file limit. */
void asl_map_request(struct asl_execution *x, struct asl_thread *t, bool is_done);
/* Applies the success or failure of the thread's S3 request, and queues the thread. A failure only
 * sets the run's `error`, which asl_map_run_continue raises. Ignores other signals. */
void asl_map_response(struct asl_execution *x, struct asl_thread *t,
                      const struct tt_asl_signal *signal);
/* Returns the result of a Map state whose run has succeeded: {MapRunArn, ResultWriterDetails} if
 * its ResultWriter has a destination. Otherwise returns the children's results in item order, as an
 * array or, if OutputType is JSONL, as a string. */
yyjson_mut_val *asl_map_result(struct asl_execution *x, struct asl_thread *t);

/* ---- map_save.c ---- */

void asl_map_run_save(struct tt_json_writer *w, const struct asl_map_run *run);
struct asl_map_run *asl_map_run_load(struct asl_execution *x, yyjson_mut_val *saved);

/* ---- parallel.c ---- */

/* Sets t->fanout.input and e->input to the Map's effective input. Unless the state has an
 * ItemReader, also sets t->fanout.items and t->fanout.item. Returns false if `e` holds an error,
 * for example because the items are not an array. */
bool asl_find_items(struct asl_execution *x, struct asl_eval *e, struct asl_thread *t);
/* Returns the input for a Map item: the evaluated ItemSelector (or Parameters), or `item` if the
 * state has neither. Returns NULL with the error in `e` if `item` is NULL, the evaluation fails or
 * its result exceeds the payload limit. */
yyjson_mut_val *asl_select_item(struct asl_execution *x, struct asl_thread *t, struct asl_eval *e,
                                size_t index, yyjson_mut_val *item);
/* Sets child->held to an estimate of the thread's saved size (see save.c), and adds it to
 * x->held. */
void asl_hold(struct asl_execution *x, struct asl_thread *child);
void asl_release(struct asl_execution *x, struct asl_thread *child);
/* Removes and returns the finished children, oldest first, linked through `queued`. */
struct asl_thread *asl_take_ended(struct asl_thread *t);
/* Aborts the children of `t`, cancels their tasks and its own, and moves the progress to
 * t->redrive. */
void asl_drop_threads(struct asl_execution *x, struct asl_thread *t);

#endif
