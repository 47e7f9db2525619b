/* Parallel and Map states run one thread per branch or item, up to the concurrency limit.
 * The state completes when all threads have finished; the first failure aborts the others.
 * The items are recomputed from the state's input in each step that starts any of them. A
 * distributed Map continues in map_run.c. */
#include "lib/asl/expression.h"
#include "lib/asl/flow.h"
#include "lib/asl/jsonata.h"
#include "lib/asl/map_run.h"
#include "lib/asl/states.h"

enum { THREAD_SIZE = 320 }; /* bytes of saved state per thread, excluding its values */

/* Reports whether a Map without a Map Run is distributed, which only an older server saves. */
static bool is_distributed(const struct asl_thread *t)
{
    return asl_is_distributed(t->state);
}

static void start_fanout(struct asl_execution *x, struct asl_thread *t, size_t count,
                         size_t concurrency)
{
    t->redrive = NULL;
    t->fanout = (struct asl_fanout){
        .count = count,
        .concurrency = concurrency > 0 ? concurrency : count,
        .outputs = asl_alloc(x, (count + 1) * sizeof(yyjson_mut_val *)),
    };
    asl_ready(x, t, ASL_FANOUT);
}

static struct asl_thread *start_thread(struct asl_execution *x, struct asl_thread *t,
                                       yyjson_mut_val *input)
{
    struct asl_thread *child = asl_thread_new(x, t, t->fanout.started++);
    if (child != NULL) {
        child->input = input;
        child->at = tt_json_mut_get_str(child->machine, "StartAt");
        asl_ready(x, child, ASL_ENTER);
    }
    return child;
}

void asl_run_parallel(struct asl_execution *x, struct asl_thread *t)
{
    struct asl_eval e;
    asl_eval_init(x, t, &e);
    e.input = asl_effective_input(&e, t);
    e.input = asl_arguments(&e, t);
    e.field = t->at;
    if (e.input == NULL || !asl_fits(x, &e, e.input)) {
        asl_raise_eval(x, t, &e);
        return;
    }
    asl_event(x, t, "ParallelStateStarted", NULL, NULL);
    size_t count = yyjson_mut_arr_size(tt_json_member(t->state, TT_STR("Branches")));
    x->spent += count * count / 2 / ASL_SCANNED_PER_UNIT; /* each thread looks up its branch */
    start_fanout(x, t, count, count);
    while (t->fanout.started < count && start_thread(x, t, e.input) != NULL) {
    }
}

/* ---- Map ---- */

/* Reads the tolerated failure percentage, from 0 to 100. A numeric string is accepted. */
static bool percentage(struct asl_eval *e, const struct asl_thread *t, double *ret)
{
    struct tt_str path = tt_json_mut_get_str(t->state, "ToleratedFailurePercentagePath");
    yyjson_mut_val *val = asl_field(e, t->state, "ToleratedFailurePercentage", ASL_EXPECT_NUMBER);
    yyjson_mut_doc *doc = NULL;
    *ret = 0;
    if (path.ptr != NULL) {
        val = asl_lookup(e, path);
    }
    if (val == NULL && path.ptr == NULL) {
        return !asl_has_failed(e);
    }
    struct tt_str shown = asl_text_of(e->arena, val, 256);
    if (yyjson_mut_is_str(val) &&
        tt_json_parse(e->arena, tt_json_mut_str_of(val), TT_JSON_DUPLICATES_REJECT, NULL, &doc,
                      NULL) == TT_OK) {
        val = yyjson_mut_doc_get_root(doc);
    }
    if (!tt_json_to_double(val, ret)) {
        (void)asl_fail(e, ASL_RUNTIME,
                       "The ToleratedFailurePercentagePath field refers to value %.*s which is not "
                       "a valid float: %.*s",
                       TT_STR_ARG(shown), TT_STR_ARG(path));
    } else if (!(*ret >= 0 && *ret <= 100)) {
        (void)asl_fail(e, asl_value_error(e, "ToleratedFailurePercentage"),
                       "ToleratedFailurePercentage must be between 0 and 100.");
    }
    return !asl_has_failed(e);
}

/* Reports whether `failed` item failures are tolerated. Returns false if a threshold cannot be
 * evaluated. */
static bool tolerates(struct asl_eval *e, const struct asl_thread *t, size_t failed)
{
    int64_t count = 0;
    bool is_present;
    double percent;
    (void)asl_number(e, t, "ToleratedFailureCount", &count, &is_present);
    if (asl_has_failed(e) || !percentage(e, t, &percent)) {
        return false;
    }
    return failed == 0 || (int64_t)failed <= count ||
           (double)failed * 100 <= percent * (double)t->fanout.count;
}

/* Returns the items of a JSONata state. Every step computes the same ones, because it uses the
 * state's own time and randomness. */
static yyjson_mut_val *jsonata_items(struct asl_execution *x, struct asl_eval *e,
                                     const struct asl_thread *t)
{
    struct tt_rng rng;
    tt_rng_seed(&rng, t->items_seed);
    e->rng = &rng;
    e->now_ms = t->entered_ms;
    yyjson_mut_val *items = asl_field(e, t->state, "Items", ASL_EXPECT_ARRAY);
    e->rng = &x->rng;
    e->now_ms = x->run->env.now_ms;
    if (items == NULL && !yyjson_mut_is_arr(t->input)) {
        (void)asl_fail(e, ASL_QUERY_ERROR, "Map state input must be an array but was: %.*s",
                       TT_STR_ARG(asl_text_of(e->arena, t->input, 1024)));
    }
    e->field = t->at;
    return !asl_fits(x, e, items) ? NULL : items != NULL ? items : t->input;
}

bool asl_find_items(struct asl_execution *x, struct asl_eval *e, struct asl_thread *t)
{
    struct tt_str path = tt_json_mut_get_str(t->state, "ItemsPath");
    e->input = asl_effective_input(e, t);
    t->fanout.input = e->input;
    if (tt_json_member(t->state, TT_STR("ItemReader")) != NULL) {
        return !asl_has_failed(e);
    }
    e->field = TT_STR("ItemsPath");
    t->fanout.items = e->is_jsonata                          ? jsonata_items(x, e, t)
                      : e->input != NULL && path.ptr != NULL ? asl_evaluate(e, path)
                                                             : e->input;
    if (t->fanout.items != NULL && !yyjson_mut_is_arr(t->fanout.items)) {
        struct tt_str shown = asl_text_of(e->arena, t->fanout.items, 1024);
        (void)asl_fail(e, ASL_RUNTIME,
                       "Reference path \"%.*s\" must point to array, but it is %.*s",
                       TT_STR_ARG(path.ptr != NULL ? path : TT_STR("$")), TT_STR_ARG(shown));
    }
    t->fanout.item =
        t->fanout.items != NULL ? yyjson_mut_arr_get(t->fanout.items, t->fanout.started) : NULL;
    return !asl_has_failed(e);
}

static void iteration_event(struct asl_execution *x, struct asl_thread *t, struct asl_thread *child,
                            const char *type, const char *details_key)
{
    yyjson_mut_val *details = asl_details(x);
    asl_put_str(x, details, "name", t->at);
    asl_put_u64(x, details, "index", child->index);
    asl_event(x, child, type, details_key, details);
}

void asl_hold(struct asl_execution *x, struct asl_thread *child)
{
    size_t limit = x->run->limits->payload_size_max;
    bool has_item = child->item != NULL && (x->run->machine->uses_context || child->item_count > 0);
    child->held = THREAD_SIZE + (child->input != x->input ? asl_size(child->input, limit, 1) : 0) +
                  (has_item ? asl_size(child->item, limit, 1) : 0);
    x->held += child->held;
}

void asl_release(struct asl_execution *x, struct asl_thread *child)
{
    TT_ASSERT(x->held >= child->held);
    x->held -= child->held;
    child->held = 0;
}

/* Reports whether another item may start. Running items must fit in the saved state together with
 * the outputs of the others, but one item may always run. */
static bool has_capacity(const struct asl_execution *x, const struct asl_fanout *fanout)
{
    size_t running = fanout->started - fanout->done;
    return fanout->started < fanout->count && running < fanout->concurrency &&
           (running == 0 || x->held < x->run->limits->state_size_max / 2);
}

yyjson_mut_val *asl_select_item(struct asl_execution *x, struct asl_thread *t, struct asl_eval *e,
                                size_t index, yyjson_mut_val *item)
{
    yyjson_mut_val *selector = tt_json_member(t->state, TT_STR("ItemSelector"));
    if (item == NULL) {
        return asl_fail(e, ASL_RUNTIME, "The items of the Map state changed during the execution");
    }
    selector = selector != NULL ? selector : tt_json_member(t->state, TT_STR("Parameters"));
    if (selector == NULL) {
        return item;
    }
    e->input = t->fanout.input;
    asl_eval_item(x, e, index, item);
    e->field = TT_STR("ItemSelector");
    yyjson_mut_val *input = asl_interpolate(e, selector);
    e->field = t->at;
    return asl_fits(x, e, input) ? input : NULL;
}

static bool start_item(struct asl_execution *x, struct asl_thread *t, struct asl_eval *e)
{
    yyjson_mut_val *item = t->fanout.item;
    yyjson_mut_val *input = asl_select_item(x, t, e, t->fanout.started, item);
    struct asl_thread *child = input != NULL ? start_thread(x, t, input) : NULL;
    if (child == NULL) {
        return false;
    }
    child->item = item;
    child->is_quiet = t->is_quiet || is_distributed(t);
    asl_hold(x, child);
    x->spent += child->held / ASL_MEASURED_PER_UNIT;
    t->fanout.item = item != NULL && t->fanout.started < t->fanout.count ? item->next : NULL;
    iteration_event(x, t, child, "MapIterationStarted", "mapIterationStartedEventDetails");
    return true;
}

/* Emits a StateAborted event for the state types that can be interrupted. The event has no
 * successor. */
static void emit_aborted(struct asl_execution *x, struct asl_thread *t)
{
    uint64_t last_event = t->last_event;
    if (asl_is(t, "Task") || asl_is(t, "Wait") || asl_is(t, "Map") || asl_is(t, "Parallel")) {
        asl_state_event(x, t, "StateAborted", NULL, NULL);
    }
    t->last_event = last_event;
}

/* Aborts a thread and its descendants. `cause_event` is the ID of the event that caused the
 * abort. */
static void abort_thread(struct asl_execution *x, struct asl_thread *t, uint64_t cause_event)
{
    bool has_ended = t->phase == ASL_ENDED && !t->has_failed;
    for (struct asl_thread *child = t->children; child != NULL; child = child->next) {
        abort_thread(x, child, cause_event);
    }
    if (asl_has_task(t)) {
        asl_cancel_task(x, t);
    }
    if (t->phase == ASL_FANOUT && t->fanout.run != NULL) {
        asl_map_run_report(x, t, "Aborted");
    }
    asl_release(x, t);
    t->last_event = cause_event;
    if (t->phase != ASL_ENTER && !has_ended) {
        emit_aborted(x, t);
    }
    if (!has_ended && asl_is(t->parent, "Map")) {
        iteration_event(x, t->parent, t, "MapIterationAborted", "mapIterationAbortedEventDetails");
    }
    t->phase = has_ended ? ASL_ENDED : ASL_ABORTED;
    t->due_ms = 0;
}

/* Ends the fan-out and keeps its progress in case the execution fails and is redriven. */
static void end_fanout(struct asl_execution *x, struct asl_thread *t)
{
    t->redrive = asl_alloc(x, sizeof *t->redrive);
    if (t->redrive != NULL) {
        *t->redrive = (struct asl_redrive){.fanout = t->fanout, .children = t->children};
    }
    t->fanout = (struct asl_fanout){.count = 0};
    t->children = NULL;
    t->ended = NULL;
}

void asl_drop_threads(struct asl_execution *x, struct asl_thread *t)
{
    for (struct asl_thread *child = t->children; child != NULL; child = child->next) {
        abort_thread(x, child, t->last_event);
    }
    if (asl_has_task(t)) {
        asl_cancel_task(x, t);
        t->job = (struct asl_job){.number = 0};
    }
    end_fanout(x, t);
}

/* Reports whether another item may start in this step. Starting an item emits events, so items
 * beyond the step's event limit are deferred. */
static bool may_start(struct asl_execution *x, const struct asl_fanout *fanout)
{
    const struct tt_asl_limits *limits = x->run->limits;
    bool is_over = (x->events_size >= limits->events_size_max || x->spent >= limits->budget) &&
                   fanout->started > fanout->done;
    bool is_allowed = has_capacity(x, fanout);
    x->is_deferred = x->is_deferred || (is_allowed && is_over);
    return is_allowed && !is_over;
}

/* Starts as many items as allowed. Returns false on failure. */
static bool start_items(struct asl_execution *x, struct asl_thread *t)
{
    struct asl_eval e;
    struct asl_fanout *fanout = &t->fanout;
    if (!may_start(x, fanout)) {
        return true;
    }
    asl_eval_init(x, t, &e);
    bool ok = fanout->input != NULL || asl_find_items(x, &e, t);
    while (ok && may_start(x, fanout)) {
        e.budget = asl_budget(x);
        ok = start_item(x, t, &e);
    }
    if (!ok) {
        asl_drop_threads(x, t);
        asl_raise_eval(x, t, &e);
    }
    return ok;
}

void asl_run_map(struct asl_execution *x, struct asl_thread *t)
{
    struct asl_eval e;
    int64_t concurrency = 0;
    bool is_present;
    asl_eval_init(x, t, &e);
    t->fanout = (struct asl_fanout){.count = 0};
    t->items_seed = e.is_jsonata ? tt_rng_u64(&x->rng) >> 11 : 0;
    if (asl_find_items(x, &e, t)) {
        e.input = t->fanout.input;
        (void)asl_number(&e, t, "MaxConcurrency", &concurrency, &is_present);
    }
    if (asl_has_failed(&e)) {
        asl_raise_eval(x, t, &e);
        return;
    }
    size_t count = yyjson_mut_arr_size(t->fanout.items);
    yyjson_mut_val *details = asl_details(x);
    asl_put_u64(x, details, "length", count);
    asl_event(x, t, "MapStateStarted", "mapStateStartedEventDetails", details);
    if (!tolerates(&e, t, 0)) {
        asl_raise_eval(x, t, &e);
        return;
    }
    double percent;
    if (asl_is_distributed(t->state) && percentage(&e, t, &percent)) {
        asl_map_run_start(x, t, &e, (uint64_t)concurrency, percent);
    } else {
        start_fanout(x, t, count, (size_t)concurrency);
    }
}

void asl_schedule_maps(struct asl_execution *x, struct asl_thread *t)
{
    for (struct asl_thread *child = t->children; child != NULL; child = child->next) {
        if (asl_is(t, "Map")) {
            asl_hold(x, child);
        }
        asl_schedule_maps(x, child);
    }
    if (t->fanout.run != NULL ||
        (t->children != NULL && asl_is(t, "Map") && has_capacity(x, &t->fanout))) {
        asl_ready(x, t, ASL_FANOUT);
    }
}

/* ---- completion ---- */

/* Fails the state because of `child`, which has already been unlinked from its siblings. */
static void fail_fanout(struct asl_execution *x, struct asl_thread *t, struct asl_thread *child,
                        struct tt_str error, struct tt_str cause)
{
    asl_drop_threads(x, t);
    if (t->redrive != NULL) { /* a redrive must run it again */
        asl_thread_add(&t->redrive->children, child);
        t->redrive->fanout.done--;
        t->redrive->fanout.failed--;
    }
    emit_aborted(x, child);
    if (asl_retry(x, t, error)) {
        return;
    }
    if (asl_is(t, "Map") && is_distributed(t)) {
        asl_event(x, t, "MapRunFailed", NULL, NULL);
    }
    size_t index;
    if (asl_is(t, "Map") ||
        tt_asl_handler(tt_json_member(t->state, TT_STR("Catch")), error, &index) == NULL) {
        asl_state_event(x, t, "StateFailed", NULL, NULL); /* as recorded from Step Functions */
    }
    asl_catch(x, t, error, cause);
}

/* Collects a finished child. Returns false if that fails the state. */
static bool collect(struct asl_execution *x, struct asl_thread *t, struct asl_thread *child)
{
    bool is_map = asl_is(t, "Map");
    bool is_isolated = is_map && is_distributed(t);
    uint64_t last_event = child->last_event;
    struct asl_eval e;
    if (is_map && !is_isolated) {
        iteration_event(x, t, child,
                        child->has_failed ? "MapIterationFailed" : "MapIterationSucceeded",
                        child->has_failed ? "mapIterationFailedEventDetails"
                                          : "mapIterationSucceededEventDetails");
    }
    asl_thread_remove(child);
    asl_release(x, child);
    t->fanout.done++;
    if (!child->has_failed && t->fanout.done == t->fanout.count) {
        last_event = child->last_event; /* only the last child's end event has a successor */
    }
    child->last_event = last_event;
    t->last_event = child->has_failed || last_event > t->last_event ? last_event : t->last_event;
    if (!child->has_failed) {
        t->fanout.outputs[child->index] = child->input;
        return true;
    }
    t->fanout.failed++;
    if (!is_isolated) {
        fail_fanout(x, t, child, child->error, child->cause);
        return false;
    }
    asl_eval_init(x, t, &e);
    if (!tolerates(&e, t, t->fanout.failed)) {
        fail_fanout(x, t, child, TT_STR("States.ExceedToleratedFailureThreshold"),
                    TT_STR("The specified tolerated failure threshold was exceeded"));
        return false;
    }
    return true;
}

struct asl_thread *asl_take_ended(struct asl_thread *t)
{
    struct asl_thread *in_order = NULL;
    while (t->ended != NULL) {
        struct asl_thread *child = t->ended;
        t->ended = child->queued;
        child->queued = in_order;
        in_order = child;
    }
    return in_order;
}

static void finish(struct asl_execution *x, struct asl_thread *t)
{
    struct asl_eval e;
    yyjson_mut_val *result = yyjson_mut_arr(x->doc);
    for (size_t i = 0; i < t->fanout.count; i++) {
        yyjson_mut_val *output = t->fanout.outputs[i];
        if (output != NULL && !yyjson_mut_arr_append(result, tt_json_share(x->doc, output))) {
            x->is_full = true;
            return;
        }
    }
    if (asl_is(t, "Map")) {
        if (is_distributed(t)) {
            asl_event(x, t, "MapRunSucceeded", NULL, NULL);
        }
        uint64_t last_event = t->last_event;
        asl_event(x, t, "MapStateSucceeded", NULL, NULL);
        t->last_event = last_event; /* this event has no successor */
    }
    end_fanout(x, t);
    asl_eval_init(x, t, &e);
    asl_leave(x, t, &e, result);
}

void asl_resume_fanout(struct asl_execution *x, struct asl_thread *t)
{
    if (t->phase != ASL_FANOUT) {
        return; /* already in the ready queue */
    }
    for (struct asl_thread *child = t->children; child != NULL; child = child->next) {
        child->last_event = t->last_event;
        asl_resume_fanout(x, child);
    }
    asl_ready(x, t, ASL_FANOUT);
}

void asl_rewind(struct asl_execution *x, struct asl_thread *t)
{
    struct asl_thread *next;
    if (t->redrive != NULL) {
        t->fanout = t->redrive->fanout;
        t->children = t->redrive->children;
        t->redrive = NULL;
    }
    for (struct asl_thread *child = t->children; child != NULL; child = next) {
        next = child->next;
        bool has_succeeded = child->phase == ASL_ENDED && !child->has_failed;
        if (has_succeeded && t->fanout.run != NULL) {
            asl_map_run_record(x, t, child);
            asl_thread_remove(child);
        } else if (has_succeeded) {
            t->fanout.outputs[child->index] = child->input;
            t->fanout.done++;
            asl_thread_remove(child);
        } else {
            asl_rewind(x, child);
        }
    }
    t->phase = t->fanout.outputs != NULL ? ASL_FANOUT : ASL_ENTER;
    t->due_ms = 0;
    t->job = (struct asl_job){.number = 0};
    t->retry_count = 0;
    t->attempts = NULL;
    t->has_failed = false;
}

void asl_continue_fanout(struct asl_execution *x, struct asl_thread *t)
{
    struct asl_thread *next;
    if (t->fanout.outputs == NULL) {
        return; /* is_full */
    }
    if (t->fanout.run != NULL) {
        asl_map_run_continue(x, t);
        return;
    }
    for (struct asl_thread *child = asl_take_ended(t); child != NULL; child = next) {
        next = child->queued;
        if (!collect(x, t, child)) {
            return;
        }
    }
    if (asl_is(t, "Map") && !start_items(x, t)) {
        return;
    }
    if (t->fanout.done == t->fanout.count) {
        finish(x, t);
    }
}
