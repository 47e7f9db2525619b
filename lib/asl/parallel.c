/* Parallel and Map states run one thread per branch or item, up to the concurrency limit.
 * The state completes when all threads have finished; the first failure aborts the others. A
 * distributed Map treats its items like separate executions: they emit no events, and some may
 * fail. The items are recomputed from the state's input in each step that starts any of them. */
#include "lib/asl/expression.h"
#include "lib/asl/flow.h"
#include "lib/asl/states.h"

enum { THREAD_SIZE = 320 }; /* bytes of saved state per thread, excluding its values */

static bool is_distributed(const struct asl_thread *t)
{
    yyjson_mut_val *processor = asl_item_processor(t->state);
    return tt_str_eq_c(tt_json_mut_get_str(processor, "ProcessorConfig.Mode"), "DISTRIBUTED");
}

static void begin(struct asl_execution *x, struct asl_thread *t, size_t count, size_t concurrency)
{
    t->rest = NULL;
    t->fan = (struct asl_fan){
        .count = count,
        .concurrency = concurrency > 0 ? concurrency : count,
        .outputs = asl_alloc(x, (count + 1) * sizeof(yyjson_mut_val *)),
    };
    asl_ready(x, t, ASL_FAN);
}

static struct asl_thread *begin_thread(struct asl_execution *x, struct asl_thread *t,
                                       yyjson_mut_val *input)
{
    struct asl_thread *kid = asl_thread_new(x, t, t->fan.begun++);
    if (kid != NULL) {
        kid->input = input;
        kid->at = tt_json_mut_get_str(kid->machine, "StartAt");
        asl_ready(x, kid, ASL_ENTER);
    }
    return kid;
}

void asl_run_parallel(struct asl_execution *x, struct asl_thread *t)
{
    struct asl_eval e;
    asl_eval_init(x, t, &e);
    yyjson_mut_val *parameters = tt_json_member(t->state, TT_STR("Parameters"));
    e.input = asl_effective_input(&e, t);
    if (parameters != NULL && e.input != NULL) {
        e.input = asl_fill(&e, parameters);
    }
    if (e.input == NULL) {
        asl_raise_eval(x, t, &e);
        return;
    }
    asl_event(x, t, "ParallelStateStarted", NULL, NULL);
    size_t count = yyjson_mut_arr_size(tt_json_member(t->state, TT_STR("Branches")));
    begin(x, t, count, count);
    while (t->fan.begun < count && begin_thread(x, t, e.input) != NULL) {
    }
}

/* ---- Map ---- */

/* Reads the tolerated failure percentage, from 0 to 100. A numeric string is accepted. */
static bool percentage(struct asl_eval *e, const struct asl_thread *t, double *ret)
{
    struct tt_str path = tt_json_mut_get_str(t->state, "ToleratedFailurePercentagePath");
    yyjson_mut_val *val = tt_json_member(t->state, TT_STR("ToleratedFailurePercentage"));
    yyjson_mut_doc *doc = NULL;
    *ret = 0;
    if (path.ptr != NULL) {
        val = asl_look_up(e, path);
    }
    if (val == NULL && path.ptr == NULL) {
        return true;
    }
    struct tt_str shown = asl_text_of(e->arena, val, 256);
    if (yyjson_mut_is_str(val) &&
        tt_json_parse(e->arena, tt_json_mut_str_of(val), TT_JSON_DUPLICATES_REFUSE, NULL, &doc,
                      NULL) == TT_OK) {
        val = yyjson_mut_doc_get_root(doc);
    }
    if (!tt_json_to_double(val, ret)) {
        (void)asl_fail(e, ASL_RUNTIME,
                       "The ToleratedFailurePercentagePath field refers to value %.*s which is not "
                       "a valid float: %.*s",
                       TT_STR_ARG(shown), TT_STR_ARG(path));
    } else if (!(*ret >= 0 && *ret <= 100)) {
        (void)asl_fail(e, ASL_RUNTIME, "ToleratedFailurePercentage must be between 0 and 100.");
    }
    return !asl_has_failed(e);
}

/* Reports whether `failed` item failures are tolerated. Returns false if a threshold cannot be
 * evaluated. */
static bool bears(struct asl_eval *e, const struct asl_thread *t, size_t failed)
{
    int64_t count = 0;
    bool is_there;
    double percent;
    (void)asl_number(e, t, "ToleratedFailureCount", &count, &is_there);
    if (asl_has_failed(e) || !percentage(e, t, &percent)) {
        return false;
    }
    return failed == 0 || (int64_t)failed <= count ||
           (double)failed * 100 <= percent * (double)t->fan.count;
}

/* Computes the Map's items and finds the next one to start. */
static bool find_items(struct asl_eval *e, struct asl_thread *t)
{
    struct tt_str path = tt_json_mut_get_str(t->state, "ItemsPath");
    e->input = asl_effective_input(e, t);
    t->fan.input = e->input;
    e->field = TT_STR("ItemsPath");
    t->fan.items = e->input != NULL && path.ptr != NULL ? asl_evaluate(e, path) : e->input;
    if (t->fan.items != NULL && !yyjson_mut_is_arr(t->fan.items)) {
        struct tt_str shown = asl_text_of(e->arena, t->fan.items, 1024);
        (void)asl_fail(e, ASL_RUNTIME,
                       "Reference path \"%.*s\" must point to array, but it is %.*s",
                       TT_STR_ARG(path.ptr != NULL ? path : TT_STR("$")), TT_STR_ARG(shown));
    }
    t->fan.item = t->fan.items != NULL ? yyjson_mut_arr_get(t->fan.items, t->fan.begun) : NULL;
    return !asl_has_failed(e);
}

static void iteration_event(struct asl_execution *x, struct asl_thread *t, struct asl_thread *kid,
                            const char *type, const char *details_key)
{
    yyjson_mut_val *details = asl_details(x);
    asl_put_str(x, details, "name", t->at);
    asl_put_u64(x, details, "index", kid->index);
    asl_event(x, kid, type, details_key, details);
}

/* Adds an estimate of the thread's saved size (see save.c) to the execution's total. */
static void hold(struct asl_execution *x, struct asl_thread *kid)
{
    size_t most = x->run->limits->payload_size_max;
    bool has_item = x->run->machine->uses_context && kid->item != NULL;
    kid->held = THREAD_SIZE + (kid->input != x->input ? asl_size(kid->input, most, 1) : 0) +
                (has_item ? asl_size(kid->item, most, 1) : 0);
    x->held += kid->held;
}

static void release(struct asl_execution *x, struct asl_thread *kid)
{
    TT_ASSERT(x->held >= kid->held);
    x->held -= kid->held;
    kid->held = 0;
}

/* Reports whether another item may start. Running items must fit in the saved state together with
 * the outputs of the others, but one item may always run. */
static bool has_room(const struct asl_execution *x, const struct asl_fan *fan)
{
    size_t running = fan->begun - fan->done;
    return fan->begun < fan->count && running < fan->concurrency &&
           (running == 0 || x->held < x->run->limits->state_size_max / 2);
}

static bool begin_item(struct asl_execution *x, struct asl_thread *t, struct asl_eval *e)
{
    yyjson_mut_val *selector = tt_json_member(t->state, TT_STR("ItemSelector"));
    yyjson_mut_val *item = t->fan.item;
    yyjson_mut_val *input = item;
    if (item == NULL) {
        return asl_fail(e, ASL_RUNTIME, "The items of the Map state changed during the execution") != NULL;
    }
    selector = selector != NULL ? selector : tt_json_member(t->state, TT_STR("Parameters"));
    if (selector != NULL) {
        e->input = t->fan.input;
        asl_eval_item(x, e, t->fan.begun, item);
        input = asl_fill(e, selector);
    }
    struct asl_thread *kid = input != NULL ? begin_thread(x, t, input) : NULL;
    if (kid == NULL) {
        return false;
    }
    kid->item = item;
    kid->is_quiet = t->is_quiet || is_distributed(t);
    hold(x, kid);
    t->fan.item = t->fan.begun < t->fan.count ? item->next : NULL;
    iteration_event(x, t, kid, "MapIterationStarted", "mapIterationStartedEventDetails");
    return true;
}

/* Emits a StateAborted event for the state types that can be interrupted. The event has no
 * successor. */
static void tell_aborted(struct asl_execution *x, struct asl_thread *t)
{
    uint64_t last_event = t->last_event;
    if (asl_is(t, "Task") || asl_is(t, "Wait") || asl_is(t, "Map") || asl_is(t, "Parallel")) {
        asl_state_event(x, t, "StateAborted", NULL, NULL);
    }
    t->last_event = last_event;
}

/* Aborts a thread and its descendants. `cause_event` is the ID of the event that caused the
 * abort. */
static void abort_thread(struct asl_execution *x, struct asl_thread *t, uint64_t why)
{
    bool has_ended = t->phase == ASL_ENDED && !t->has_failed;
    for (struct asl_thread *kid = t->kids; kid != NULL; kid = kid->next) {
        abort_thread(x, kid, why);
    }
    if (t->phase == ASL_TASK) {
        asl_cancel_task(x, t);
    }
    release(x, t);
    t->last_event = why;
    if (t->phase != ASL_ENTER && !has_ended) {
        tell_aborted(x, t);
    }
    if (!has_ended && asl_is(t->parent, "Map")) {
        iteration_event(x, t->parent, t, "MapIterationAborted", "mapIterationAbortedEventDetails");
    }
    t->phase = has_ended ? ASL_ENDED : ASL_GONE;
    t->due_ms = 0;
}

/* Ends the fan-out and keeps its progress in case the execution fails and is redriven. */
static void end_fan(struct asl_execution *x, struct asl_thread *t)
{
    t->rest = asl_alloc(x, sizeof *t->rest);
    if (t->rest != NULL) {
        *t->rest = (struct asl_rest){.fan = t->fan, .kids = t->kids};
    }
    t->fan = (struct asl_fan){.count = 0};
    t->kids = NULL;
    t->ended = NULL;
}

static void drop_threads(struct asl_execution *x, struct asl_thread *t)
{
    for (struct asl_thread *kid = t->kids; kid != NULL; kid = kid->next) {
        abort_thread(x, kid, t->last_event);
    }
    end_fan(x, t);
}

/* Reports whether another item may start in this step. Starting an item emits events, so items
 * beyond the step's event limit are deferred. */
static bool may_begin(struct asl_execution *x, const struct asl_fan *fan)
{
    bool is_over = x->told_size >= x->run->limits->told_size_max && fan->begun > fan->done;
    bool may = has_room(x, fan);
    x->is_cut = x->is_cut || (may && is_over);
    return may && !is_over;
}

/* Starts as many items as allowed. Returns false on failure. */
static bool begin_items(struct asl_execution *x, struct asl_thread *t)
{
    struct asl_eval e;
    struct asl_fan *fan = &t->fan;
    if (!may_begin(x, fan)) {
        return true;
    }
    asl_eval_init(x, t, &e);
    bool is_good = fan->input != NULL || find_items(&e, t);
    while (is_good && may_begin(x, fan)) {
        e.budget = x->run->limits->budget;
        is_good = begin_item(x, t, &e);
    }
    if (!is_good) {
        drop_threads(x, t);
        asl_raise_eval(x, t, &e);
    }
    return is_good;
}

void asl_run_map(struct asl_execution *x, struct asl_thread *t)
{
    struct asl_eval e;
    int64_t concurrency = 0;
    bool is_there;
    asl_eval_init(x, t, &e);
    t->fan = (struct asl_fan){.count = 0};
    if (find_items(&e, t)) {
        e.input = t->fan.input;
        (void)asl_number(&e, t, "MaxConcurrency", &concurrency, &is_there);
    }
    if (asl_has_failed(&e)) {
        asl_raise_eval(x, t, &e);
        return;
    }
    size_t count = yyjson_mut_arr_size(t->fan.items);
    yyjson_mut_val *details = asl_details(x);
    asl_put_u64(x, details, "length", count);
    asl_event(x, t, "MapStateStarted", "mapStateStartedEventDetails", details);
    if (!bears(&e, t, 0)) {
        asl_raise_eval(x, t, &e);
        return;
    }
    begin(x, t, count, (size_t)concurrency);
    if (is_distributed(t)) {
        asl_event(x, t, "MapRunStarted", NULL, NULL);
    }
}

void asl_look_for_room(struct asl_execution *x, struct asl_thread *t)
{
    for (struct asl_thread *kid = t->kids; kid != NULL; kid = kid->next) {
        if (asl_is(t, "Map")) {
            hold(x, kid);
        }
        asl_look_for_room(x, kid);
    }
    if (t->kids != NULL && asl_is(t, "Map") && has_room(x, &t->fan)) {
        asl_ready(x, t, ASL_FAN);
    }
}

/* ---- completion ---- */

/* Fails the state because of `child`, which has already been unlinked from its siblings. */
static void fail_fan(struct asl_execution *x, struct asl_thread *t, struct asl_thread *kid,
                     struct tt_str error, struct tt_str cause)
{
    drop_threads(x, t);
    if (t->rest != NULL) { /* a redrive must run it again */
        asl_thread_add(&t->rest->kids, kid);
        t->rest->fan.done--;
        t->rest->fan.failed--;
    }
    if (asl_is(t, "Map")) {
        tell_aborted(x, kid);
    }
    if (asl_retry(x, t, error)) {
        return;
    }
    if (asl_is(t, "Map") && is_distributed(t)) {
        asl_event(x, t, "MapRunFailed", NULL, NULL);
    }
    asl_state_event(x, t, "StateFailed", NULL, NULL);
    asl_give_up(x, t, error, cause);
}

/* Collects a finished child. Returns false if that fails the state. */
static bool collect(struct asl_execution *x, struct asl_thread *t, struct asl_thread *kid)
{
    bool is_map = asl_is(t, "Map");
    bool is_alone = is_map && is_distributed(t);
    uint64_t last_event = kid->last_event;
    struct asl_eval e;
    if (is_map && !is_alone) {
        iteration_event(x, t, kid, kid->has_failed ? "MapIterationFailed" : "MapIterationSucceeded",
                        kid->has_failed ? "mapIterationFailedEventDetails"
                                        : "mapIterationSucceededEventDetails");
    }
    asl_thread_remove(kid);
    release(x, kid);
    t->fan.done++;
    if (!kid->has_failed && t->fan.done == t->fan.count) {
        last_event = kid->last_event; /* only the last child's end event has a successor */
    }
    kid->last_event = last_event;
    t->last_event = kid->has_failed || last_event > t->last_event ? last_event : t->last_event;
    if (!kid->has_failed) {
        t->fan.outputs[kid->index] = kid->input;
        return true;
    }
    t->fan.failed++;
    if (!is_alone) {
        fail_fan(x, t, kid, kid->error, kid->cause);
        return false;
    }
    asl_eval_init(x, t, &e);
    if (!bears(&e, t, t->fan.failed)) {
        fail_fan(x, t, kid, TT_STR("States.ExceedToleratedFailureThreshold"),
                 TT_STR("The specified tolerated failure threshold was exceeded"));
        return false;
    }
    return true;
}

static struct asl_thread *take_ended(struct asl_thread *t)
{
    struct asl_thread *in_order = NULL;
    while (t->ended != NULL) {
        struct asl_thread *kid = t->ended;
        t->ended = kid->queued;
        kid->queued = in_order;
        in_order = kid;
    }
    return in_order;
}

static void finish(struct asl_execution *x, struct asl_thread *t)
{
    struct asl_eval e;
    yyjson_mut_val *result = yyjson_mut_arr(x->doc);
    for (size_t i = 0; i < t->fan.count; i++) {
        yyjson_mut_val *output = t->fan.outputs[i];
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
    end_fan(x, t);
    asl_eval_init(x, t, &e);
    asl_leave(x, t, &e, result);
}

void asl_resume_fan(struct asl_execution *x, struct asl_thread *t)
{
    if (t->phase != ASL_FAN) {
        return; /* already in the ready queue */
    }
    for (struct asl_thread *kid = t->kids; kid != NULL; kid = kid->next) {
        kid->last_event = t->last_event;
        asl_resume_fan(x, kid);
    }
    asl_ready(x, t, ASL_FAN);
}

void asl_rewind(struct asl_thread *t)
{
    struct asl_thread *next;
    if (t->rest != NULL) {
        t->fan = t->rest->fan;
        t->kids = t->rest->kids;
        t->rest = NULL;
    }
    for (struct asl_thread *kid = t->kids; kid != NULL; kid = next) {
        next = kid->next;
        if (kid->phase == ASL_ENDED && !kid->has_failed) {
            t->fan.outputs[kid->index] = kid->input;
            t->fan.done++;
            asl_thread_remove(kid);
        } else {
            asl_rewind(kid);
        }
    }
    t->phase = t->fan.outputs != NULL ? ASL_FAN : ASL_ENTER;
    t->due_ms = 0;
    t->retry_count = 0;
    t->tries = NULL;
    t->has_failed = false;
}

void asl_go_on_fan(struct asl_execution *x, struct asl_thread *t)
{
    struct asl_thread *next;
    if (t->fan.outputs == NULL) {
        return; /* is_full */
    }
    for (struct asl_thread *kid = take_ended(t); kid != NULL; kid = next) {
        next = kid->queued;
        if (!collect(x, t, kid)) {
            return;
        }
    }
    if (asl_is(t, "Map") && !begin_items(x, t)) {
        return;
    }
    if (t->fan.done == t->fan.count) {
        finish(x, t);
    }
}
