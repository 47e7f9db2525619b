/* Runs a distributed Map. Each turn collects the finished children, checks the failure thresholds,
 * starts children while there is capacity, and then schedules a read or a write (map_io.c). Any
 * failure aborts the children and fails the state. */
#include "lib/asl/map_run.h"

#include "lib/asl/dataset.h"
#include "lib/asl/expression.h"
#include "lib/asl/flow.h"
#include "lib/asl/jsonata.h"
#include "lib/asl/states.h"

enum { CONCURRENCY_MAX = 10000, ERROR_SIZE_MAX = 256, CAUSE_SIZE_MAX = 4096 };
enum { REPORT_COST = 256, OVERRIDE_COST = 4 }; /* units of the budget */

#define DATA_LIMIT "States.DataLimitExceeded"

static void append(struct asl_execution *x, yyjson_mut_val *list, yyjson_mut_val *val)
{
    x->is_full = x->is_full || !yyjson_mut_arr_append(list, tt_json_share(x->doc, val));
}

static uint64_t running(const struct asl_map_counts *counts)
{
    return counts->started - counts->succeeded - counts->failed;
}

static bool has_batcher(const struct asl_thread *t)
{
    return tt_json_member(t->state, TT_STR("ItemBatcher")) != NULL;
}

static yyjson_mut_val *counts_value(struct asl_execution *x, const struct asl_map_counts *counts,
                                    uint64_t total)
{
    yyjson_mut_val *out = asl_details(x);
    asl_put_u64(x, out, "total", total);
    asl_put_u64(x, out, "running", running(counts));
    asl_put_u64(x, out, "succeeded", counts->succeeded);
    asl_put_u64(x, out, "failed", counts->failed);
    asl_put_u64(x, out, "resultsWritten", counts->written);
    return out;
}

void asl_map_run_report(struct asl_execution *x, const struct asl_thread *t, const char *phase)
{
    const struct asl_map_run *run = t->fanout.run;
    yyjson_mut_val *report = asl_details(x);
    uint64_t children = has_batcher(t) ? run->children.started : run->total;
    asl_put_str(x, report, "arn", asl_map_run_arn(x, t));
    asl_put_str(x, report, "phase", tt_str_c(phase));
    asl_put_u64(x, report, "startTime", run->start_ms);
    asl_put_u64(x, report, "maxConcurrency", run->concurrency);
    asl_put_u64(x, report, "toleratedFailureCount", run->tolerated_count);
    asl_put(x, report, "toleratedFailurePercentage", run->tolerated_percentage);
    asl_put(x, report, "items", counts_value(x, &run->items, run->total));
    asl_put(x, report, "iterations", counts_value(x, &run->children, children));
    x->map_runs = x->map_runs != NULL ? x->map_runs : yyjson_mut_obj(x->doc);
    x->load_cost += REPORT_COST + yyjson_mut_obj_size(x->map_runs) / ASL_SCANNED_PER_UNIT;
    x->is_full |= !tt_json_put(x->doc, x->map_runs, tt_json_mut_str_of(run->id), report);
}

/* ---- starting ---- */

/* Returns the integer `field` or "<field>Path" of `holder`, or 0 if it has neither. */
static uint64_t number_in(struct asl_eval *e, yyjson_mut_val *holder, const char *field)
{
    int64_t value = 0;
    bool is_present;
    return asl_number(e, &(struct asl_thread){.state = holder}, field, &value, &is_present)
               ? (uint64_t)value
               : 0;
}

/* Returns the parameters of ItemReader or ResultWriter, or NULL if it has no Resource. */
static yyjson_mut_val *parameters_in(struct asl_execution *x, struct asl_eval *e,
                                     yyjson_mut_val *holder)
{
    if (tt_json_member(holder, TT_STR("Resource")) == NULL) {
        return NULL;
    }
    yyjson_mut_val *parameters = asl_arguments(e, &(struct asl_thread){.state = holder});
    if (asl_fits(x, e, parameters) && tt_json_mut_get_str(parameters, "Bucket").len == 0) {
        (void)asl_fail(e, ASL_RUNTIME, "The field Bucket is required and must be a string.");
    }
    return parameters;
}

static void evaluate_fields(struct asl_execution *x, struct asl_thread *t, struct asl_eval *e,
                            struct asl_map_run *run)
{
    yyjson_mut_val *reader = tt_json_member(t->state, TT_STR("ItemReader"));
    yyjson_mut_val *batcher = tt_json_member(t->state, TT_STR("ItemBatcher"));
    yyjson_mut_val *batch_input = tt_json_member(batcher, TT_STR("BatchInput"));
    size_t size_max = x->run->limits->payload_size_max;
    run->source = parameters_in(x, e, reader);
    run->target = parameters_in(x, e, tt_json_member(t->state, TT_STR("ResultWriter")));
    run->headers = tt_json_mut_get(reader, "ReaderConfig.CSVHeaders");
    run->items_max = number_in(e, tt_json_member(reader, TT_STR("ReaderConfig")), "MaxItems");
    run->tolerated_count = number_in(e, t->state, "ToleratedFailureCount");
    run->batch_items_max = batcher != NULL ? number_in(e, batcher, "MaxItemsPerBatch") : 1;
    uint64_t size = number_in(e, batcher, "MaxInputBytesPerBatch");
    run->batch_size_max = size > 0 && size < size_max ? size : size_max;
    if (batch_input != NULL && !asl_has_failed(e)) {
        e->field = TT_STR("BatchInput");
        run->batch_input = asl_interpolate(e, batch_input);
        (void)asl_fits(x, e, run->batch_input);
    }
}

/* Returns an ID that names the execution's object, so that an ARN leads to it. */
static yyjson_mut_val *new_id(struct asl_execution *x)
{
    char uuid[TT_UUID_TEXT_SIZE];
    tt_rng_uuid(&x->rng, uuid);
    const char *id = tt_arena_printf(x->arena, "%.*s.%s", TT_STR_ARG(x->info.object_name), uuid);
    return id != NULL ? yyjson_mut_str(x->doc, id) : NULL;
}

void asl_map_run_start(struct asl_execution *x, struct asl_thread *t, struct asl_eval *e,
                       uint64_t concurrency, double tolerated_percentage)
{
    struct asl_map_run *run = asl_alloc(x, sizeof *run);
    struct tt_err err;
    if (run == NULL) {
        return;
    }
    evaluate_fields(x, t, e, run);
    if (asl_has_failed(e)) {
        asl_raise_eval(x, t, e);
        return;
    }
    run->id = new_id(x);
    run->start_ms = x->run->env.now_ms;
    run->concurrency = concurrency;
    run->tolerated_percentage = yyjson_mut_real(x->doc, tolerated_percentage);
    run->is_read = run->source == NULL;
    run->total = run->is_read ? yyjson_mut_arr_size(t->fanout.items) : 0;
    run->batch = yyjson_mut_arr(x->doc);
    for (size_t i = 0; i < 2; i++) {
        run->results[i].list = yyjson_mut_arr(x->doc);
        run->results[i].files = yyjson_mut_arr(x->doc);
    }
    tt_err_init(&err);
    x->spent += yyjson_mut_arr_size(run->headers) * /* each name is compared with the others */
                tt_json_compare_cost(run->headers, SIZE_MAX) / ASL_SCANNED_PER_UNIT;
    if (asl_dataset_check_headers(run->headers, &err) != TT_OK) {
        run->error = TT_STR("States.ItemReaderFailed");
        run->cause = tt_str_c(tt_arena_printf(x->arena, "%s", tt_err_cause(&err)));
    }
    x->is_full |= run->id == NULL || run->results[1].files == NULL;
    t->redrive = NULL;
    t->fanout.run = run;
    t->fanout.outputs = asl_alloc(x, sizeof(yyjson_mut_val *));
    asl_ready(x, t, ASL_FANOUT);
    yyjson_mut_val *details = asl_details(x);
    asl_put_str(x, details, "mapRunArn", asl_map_run_arn(x, t));
    asl_event(x, t, "MapRunStarted", "mapRunStartedEventDetails", details);
}

/* Applies the settings that a user has changed since the run started. */
static void apply_update(struct asl_execution *x, struct asl_map_run *run)
{
    if (x->overrides.object == NULL) {
        x->overrides = tt_json_members_of(x->info.map_run_updates);
        x->load_cost += x->overrides.count * OVERRIDE_COST;
    }
    yyjson_mut_val *update = tt_json_members_get(&x->overrides, tt_json_mut_str_of(run->id));
    yyjson_mut_val *percentage = tt_json_member(update, TT_STR("toleratedFailurePercentage"));
    run->concurrency =
        (uint64_t)tt_json_mut_get_i64(update, "maxConcurrency", (int64_t)run->concurrency);
    run->tolerated_count = (uint64_t)tt_json_mut_get_i64(update, "toleratedFailureCount",
                                                         (int64_t)run->tolerated_count);
    run->tolerated_percentage = percentage != NULL ? percentage : run->tolerated_percentage;
}

/* ---- children ---- */

/* Returns the input of a child whose items are `list`. */
static yyjson_mut_val *batch_value(struct asl_execution *x, const struct asl_map_run *run,
                                   yyjson_mut_val *list)
{
    yyjson_mut_val *input = asl_details(x);
    if (run->batch_input != NULL) {
        asl_put(x, input, "BatchInput", run->batch_input);
    }
    asl_put(x, input, "Items", list);
    return input;
}

static void start_child(struct asl_execution *x, struct asl_thread *t)
{
    struct asl_map_run *run = t->fanout.run;
    struct asl_thread *child = asl_thread_new(x, t, run->children.started++);
    if (child == NULL) {
        return;
    }
    child->input =
        has_batcher(t) ? batch_value(x, run, run->batch) : yyjson_mut_arr_get_first(run->batch);
    child->item = asl_map_has_records(t) ? child->input : NULL;
    child->item_count = yyjson_mut_arr_size(run->batch);
    child->at = tt_json_mut_get_str(child->machine, "StartAt");
    child->is_quiet = true;
    asl_ready(x, child, ASL_ENTER);
    asl_hold(x, child);
    x->spent += child->held / ASL_MEASURED_PER_UNIT;
    run->items.started += child->item_count;
    run->batch = yyjson_mut_arr(x->doc);
    run->batch_size = 0;
}

/* Reports whether another child may start. The children must fit in the saved state, and must not
 * produce results faster than they are written. */
static bool has_capacity(const struct asl_execution *x, const struct asl_map_run *run)
{
    uint64_t count = running(&run->children);
    uint64_t unwritten = run->target != NULL ? run->results[0].size + run->results[1].size : 0;
    return count < (run->concurrency > 0 ? run->concurrency : CONCURRENCY_MAX) &&
           unwritten < 2 * ASL_RESULTS_FILE_SIZE &&
           (count == 0 || x->held < x->run->limits->state_size_max / 4);
}

/* Computes the state's input, and the pending items if they come from it. Neither is saved. */
static bool restore_items(struct asl_execution *x, struct asl_thread *t, struct asl_eval *e)
{
    struct asl_map_run *run = t->fanout.run;
    size_t i, count;
    yyjson_mut_val *item;
    if (t->fanout.input == NULL && !asl_find_items(x, e, t)) {
        return false;
    }
    if (run->source == NULL && run->pending == NULL) {
        run->pending = yyjson_mut_arr(x->doc);
        yyjson_mut_arr_foreach(t->fanout.items, i, count, item)
        {
            if (i >= run->selected) {
                append(x, run->pending, item);
            }
        }
        run->total = run->selected + yyjson_mut_arr_size(run->pending);
    }
    return true;
}

/* Moves the next pending item to the batch. Starts the batch instead if the item does not fit. */
static void add_item(struct asl_execution *x, struct asl_thread *t, struct asl_eval *e)
{
    struct asl_map_run *run = t->fanout.run;
    e->budget = asl_budget(x);
    yyjson_mut_val *input =
        asl_select_item(x, t, e, run->selected, yyjson_mut_arr_get_first(run->pending));
    if (input == NULL) {
        return;
    }
    size_t size = asl_size(input, run->batch_size_max, has_batcher(t) ? 3 : 1);
    if (has_batcher(t) && run->batch_size == 0) {
        yyjson_mut_val *empty = batch_value(x, run, yyjson_mut_arr(x->doc));
        size += asl_size(empty, run->batch_size_max, 1);
    }
    if (run->batch_size + size <= run->batch_size_max) {
        append(x, run->batch, input);
        (void)yyjson_mut_arr_remove_first(run->pending);
        run->batch_size += size + 1;
        run->selected++;
    } else if (run->batch_size > 0) {
        start_child(x, t);
    } else {
        (void)asl_fail(e, DATA_LIMIT, "Item %llu exceeds the input limit of %llu bytes.",
                       (unsigned long long)run->selected, (unsigned long long)run->batch_size_max);
    }
}

static void start_children(struct asl_execution *x, struct asl_thread *t, struct asl_eval *e)
{
    struct asl_map_run *run = t->fanout.run;
    uint64_t first = run->selected;
    while (has_capacity(x, run) && !x->is_full && !asl_has_failed(e)) {
        size_t count = yyjson_mut_arr_size(run->batch);
        bool is_drained = run->selected == run->total;
        if (count > 0 && (count == run->batch_items_max || (is_drained && run->is_read))) {
            start_child(x, t);
        } else if (is_drained) {
            return;
        } else if (x->spent >= x->run->limits->budget && run->selected > first) {
            x->is_deferred = true;
            return;
        } else if (restore_items(x, t, e) && run->selected < run->total) {
            add_item(x, t, e);
        }
    }
}

/* Returns the description of a finished child, in the format of DescribeExecution. */
static yyjson_mut_val *describe(struct asl_execution *x, const struct asl_thread *child)
{
    yyjson_mut_val *out = asl_details(x);
    asl_put_str(x, out, "Name", tt_str_c(tt_arena_printf(x->arena, "%zu", child->index)));
    asl_put_str(x, out, "Status", child->has_failed ? TT_STR("FAILED") : TT_STR("SUCCEEDED"));
    asl_put_str(x, out, "Input", asl_map_text(x, child->item));
    if (!child->has_failed) {
        asl_put_str(x, out, "Output", asl_map_text(x, child->input));
    }
    if (child->has_failed && child->error.ptr != NULL) {
        asl_put_str(x, out, "Error", tt_utf8_head(child->error, ERROR_SIZE_MAX));
    }
    if (child->has_failed && child->cause.ptr != NULL) {
        asl_put_str(x, out, "Cause", tt_utf8_head(child->cause, CAUSE_SIZE_MAX));
    }
    asl_put_str(x, out, "StateMachineArn", x->info.machine_id);
    return out;
}

void asl_map_run_record(struct asl_execution *x, struct asl_thread *t, struct asl_thread *child)
{
    struct asl_map_run *run = t->fanout.run;
    *(child->has_failed ? &run->items.failed : &run->items.succeeded) += child->item_count;
    *(child->has_failed ? &run->children.failed : &run->children.succeeded) += 1;
    if (child->has_failed && !asl_map_has_records(t)) {
        return;
    }
    struct tt_str form = tt_json_mut_get_str(t->state, "ResultWriter.WriterConfig.Transformation");
    bool is_output = !child->has_failed &&
                     (!asl_map_has_records(t) || (form.len > 0 && !tt_str_eq_c(form, "NONE")));
    yyjson_mut_val *value = is_output ? child->input : describe(x, child);
    struct asl_map_results *results = &run->results[child->has_failed && run->target != NULL];
    yyjson_mut_val *entry = yyjson_mut_arr(x->doc);
    append(x, entry, yyjson_mut_uint(x->doc, child->index));
    append(x, entry, yyjson_mut_uint(x->doc, child->item_count));
    append(x, entry, value);
    append(x, results->list, entry);
    results->size += value != NULL ? asl_size(value, SIZE_MAX / 2, 1) + 1 : 0;
}

/* Reports whether the thresholds allow `failed` items to fail. A percentage applies once the
 * number of items is known. */
static bool tolerates(const struct asl_map_run *run, uint64_t failed)
{
    double percentage = 0;
    (void)tt_json_to_double(run->tolerated_percentage, &percentage);
    if (failed > run->tolerated_count && (run->tolerated_count > 0 || percentage <= 0)) {
        return false;
    }
    return percentage <= 0 || !run->is_read ||
           (double)failed * 100 <= percentage * (double)run->total;
}

/* Collects the finished children. Returns false if too many items have failed. A child whose
 * failure is not tolerated stays in place, so that a redrive resumes it. */
static bool collect(struct asl_execution *x, struct asl_thread *t, struct asl_map_counts *ret_items,
                    struct asl_map_counts *ret_children)
{
    struct asl_map_run *run = t->fanout.run;
    struct asl_thread *next;
    for (struct asl_thread *child = asl_take_ended(t); child != NULL; child = next) {
        next = child->queued;
        if (child->has_failed && !tolerates(run, run->items.failed + child->item_count)) {
            ret_items->failed += child->item_count;
            ret_children->failed++;
            continue;
        }
        asl_map_run_record(x, t, child);
        asl_thread_remove(child);
        asl_release(x, child);
    }
    return ret_children->failed == 0 && tolerates(run, run->items.failed);
}

/* ---- ending ---- */

static void fail_run(struct asl_execution *x, struct asl_thread *t, struct tt_str error,
                     struct tt_str cause)
{
    yyjson_mut_val *details = asl_details(x);
    asl_drop_threads(x, t);
    asl_put_str(x, details, "error", error);
    asl_put_str(x, details, "cause", cause);
    asl_event(x, t, "MapRunFailed", "mapRunFailedEventDetails", details);
    if (!asl_retry(x, t, error)) {
        asl_state_event(x, t, "StateFailed", NULL, NULL);
        asl_catch(x, t, error, cause);
    }
}

static void succeed_run(struct asl_execution *x, struct asl_thread *t)
{
    struct asl_eval e;
    yyjson_mut_val *result = asl_map_result(x, t);
    asl_map_run_report(x, t, "Succeeded");
    asl_event(x, t, "MapRunSucceeded", NULL, NULL);
    uint64_t last_event = t->last_event;
    asl_event(x, t, "MapStateSucceeded", NULL, NULL);
    t->last_event = last_event; /* this event has no successor */
    asl_drop_threads(x, t);
    asl_eval_init(x, t, &e);
    asl_leave(x, t, &e, result);
}

/* Collects and starts children, and stores any failure in the run. */
static void advance(struct asl_execution *x, struct asl_thread *t, struct asl_map_counts *ret_items,
                    struct asl_map_counts *ret_children)
{
    struct asl_map_run *run = t->fanout.run;
    struct asl_eval e;
    asl_eval_init(x, t, &e);
    if (!collect(x, t, ret_items, ret_children)) {
        (void)asl_fail(&e, "States.ExceedToleratedFailureThreshold",
                       "The specified tolerated failure threshold was exceeded");
    } else if (run->target == NULL && run->results[0].size > x->run->limits->payload_size_max) {
        (void)asl_fail(&e, DATA_LIMIT,
                       "The results of the Map state exceed the payload limit. Write them to S3 "
                       "with a ResultWriter.");
    } else if (run->error.ptr == NULL) {
        start_children(x, t, &e);
    }
    if (run->error.ptr == NULL) {
        run->error = e.error;
        run->cause = e.cause;
    }
}

void asl_map_run_continue(struct asl_execution *x, struct asl_thread *t)
{
    struct asl_map_run *run = t->fanout.run;
    struct asl_map_counts items = {0}, children = {0}; /* failures that a redrive retries */
    apply_update(x, run);
    advance(x, t, &items, &children);
    bool is_done = run->is_read && run->items.succeeded + run->items.failed == run->total;
    if (run->error.ptr == NULL && t->job.number == 0) {
        asl_map_request(x, t, is_done);
    }
    if (run->error.ptr != NULL) {
        struct asl_map_run shown = *run;
        shown.items.failed += items.failed;
        shown.children.failed += children.failed;
        t->fanout.run = &shown;
        asl_map_run_report(x, t, "Failed");
        t->fanout.run = run;
        fail_run(x, t, run->error, run->cause);
    } else if (is_done && t->job.number == 0) {
        succeed_run(x, t);
    } else {
        asl_map_run_report(x, t, "Running");
    }
}
