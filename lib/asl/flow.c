#include "lib/asl/flow.h"

#include <math.h>

#include "lib/asl/expression.h"
#include "lib/asl/jsonata.h"
#include "lib/json/members.h"

enum { RETRIERS_MAX = 4096 };
enum { COMPUTED_MAX = 99999999 }; /* the same as for a literal number of seconds or items */

#define DATA_LIMIT "States.DataLimitExceeded"

/* ---- input processing ---- */

/* Applies InputPath or OutputPath. An absent field selects everything, and null yields an empty
 * object. */
static yyjson_mut_val *apply_path(struct asl_eval *e, const struct asl_thread *t, const char *field)
{
    yyjson_mut_val *path = tt_json_member(t->state, tt_str_c(field));
    if (path == NULL) {
        return e->input;
    }
    e->field = tt_str_c(field);
    return yyjson_mut_is_null(path) ? asl_checked(e, yyjson_mut_obj(e->doc))
                                    : asl_evaluate(e, tt_json_mut_str_of(path));
}

yyjson_mut_val *asl_effective_input(struct asl_eval *e, const struct asl_thread *t)
{
    e->input = t->input;
    return apply_path(e, t, "InputPath");
}

yyjson_mut_val *asl_arguments(struct asl_eval *e, const struct asl_thread *t)
{
    e->field = e->is_jsonata ? TT_STR("Arguments") : TT_STR("Parameters");
    yyjson_mut_val *template = tt_json_member(t->state, e->field);
    return asl_has_failed(e) ? NULL : template != NULL ? asl_interpolate(e, template) : e->input;
}

bool asl_number(struct asl_eval *e, const struct asl_thread *t, const char *field, int64_t *ret,
                bool *ret_is_present)
{
    char path_field[64];
    (void)snprintf(path_field, sizeof path_field, "%sPath", field);
    yyjson_mut_val *val = asl_field(e, t->state, field, ASL_EXPECT_INTEGER);
    struct tt_str path = tt_json_mut_get_str(t->state, path_field);
    *ret_is_present = val != NULL || path.ptr != NULL;
    if (val == NULL && path.ptr != NULL) {
        e->field = tt_str_c(path_field);
        val = asl_lookup(e, path);
    }
    struct tt_str text = tt_json_mut_str_of(val);
    bool is_number = tt_json_mut_to_i64(val, ret) || (text.ptr != NULL && tt_str_to_i64(text, ret));
    if (*ret_is_present && !is_number) {
        struct tt_str shown = asl_text_of(e->arena, val, 256);
        (void)asl_fail(e, ASL_RUNTIME,
                       "The %s field refers to value %.*s which is not a valid integer: %.*s",
                       path_field, TT_STR_ARG(shown), TT_STR_ARG(path));
    } else if (*ret_is_present && *ret < 0) {
        (void)asl_fail(e, asl_value_error(e, field), "%s cannot be negative.", field);
    } else if (*ret_is_present && e->is_jsonata && *ret > COMPUTED_MAX) {
        (void)asl_fail(e, asl_value_error(e, field), "%s cannot exceed %d.", field, COMPUTED_MAX);
    }
    return *ret_is_present && !asl_has_failed(e);
}

bool asl_fits(struct asl_execution *x, struct asl_eval *e, yyjson_mut_val *val)
{
    size_t max = x->run->limits->payload_size_max;
    size_t size = val != NULL ? asl_size(val, max, 1) : 0;
    x->spent += (size < max ? size : max) / ASL_MEASURED_PER_UNIT;
    if (size > max) {
        (void)asl_fail(e, DATA_LIMIT,
                       "The state/task '%.*s' returned a result with a size exceeding the maximum "
                       "number of bytes service limit.",
                       TT_STR_ARG(e->field));
    }
    return !asl_has_failed(e);
}

/* ---- output processing ---- */

bool asl_assign(struct asl_execution *x, struct asl_thread *t, struct asl_eval *e,
                yyjson_mut_val *assign, yyjson_mut_val **ret_variables)
{
    size_t i, count;
    yyjson_mut_val *key, *val;
    *ret_variables = t->scope.variables;
    t->assigned = NULL;
    if (assign == NULL) {
        return !asl_has_failed(e);
    }
    e->field = TT_STR("Assign");
    yyjson_mut_val *fresh = asl_interpolate(e, assign);
    yyjson_mut_val *all = fresh != NULL ? asl_details(x) : NULL;
    if (all == NULL) {
        return false;
    }
    struct tt_json_members assigned = tt_json_members_of(fresh);
    bool ok = true;
    yyjson_mut_obj_foreach(t->scope.variables, i, count, key, val)
    {
        ok =
            ok && (tt_json_members_key(&assigned, tt_json_mut_str_of(key)) != NULL ||
                   yyjson_mut_obj_add(all, tt_json_share(x->doc, key), tt_json_share(x->doc, val)));
    }
    tt_json_members_fini(&assigned);
    x->spent += yyjson_mut_obj_size(t->scope.variables) + yyjson_mut_obj_size(fresh);
    if (!ok) {
        return asl_checked(e, NULL) != NULL;
    }
    yyjson_mut_obj_foreach(fresh, i, count, key, val)
    {
        if (!yyjson_mut_obj_add(all, tt_json_share(x->doc, key), tt_json_share(x->doc, val))) {
            return asl_checked(e, NULL) != NULL;
        }
    }
    e->field = TT_STR("Assign");
    t->assigned = fresh;
    *ret_variables = all;
    return asl_fits(x, e, all);
}

/* Applies the ResultPath `path` and returns the state's input with `result` inserted. */
static yyjson_mut_val *apply_result_path(struct asl_eval *e, const struct asl_thread *t,
                                         yyjson_mut_val *path, yyjson_mut_val *result)
{
    const struct asl_expression *x = NULL;
    struct tt_str text = tt_json_mut_str_of(path);
    struct tt_err cause;
    yyjson_mut_val *out = NULL;
    tt_err_init(&cause);
    if (path == NULL || result == NULL) {
        return result;
    }
    if (yyjson_mut_is_null(path)) {
        return t->input;
    }
    if (!asl_spend(e, text.len / ASL_SCANNED_PER_UNIT)) {
        return NULL;
    }
    yyjson_mut_val *own = asl_checked(e, tt_json_share(e->doc, result));
    if (own == NULL || asl_expression_parse(e->arena, text, &x, &cause) != TT_OK) {
        return asl_fail(e, ASL_RUNTIME, "%s", tt_err_cause(&cause));
    }
    if (tt_json_path_put(e->doc, asl_expression_path(x), t->input, own, &out, &cause) != TT_OK) {
        return asl_fail(e, "States.ResultPathMatchFailure",
                        "Unable to apply ReferencePath %.*s to input %.*s", TT_STR_ARG(text),
                        TT_STR_ARG(asl_text_of(e->arena, t->input, 1024)));
    }
    return out;
}

static bool has_result(const struct asl_thread *t)
{
    return asl_is(t, "Task") || asl_is(t, "Parallel") || asl_is(t, "Map");
}

void asl_leave(struct asl_execution *x, struct asl_thread *t, struct asl_eval *e,
               yyjson_mut_val *result)
{
    yyjson_mut_val *selector = tt_json_member(t->state, TT_STR("ResultSelector"));
    yyjson_mut_val *output = NULL, *variables;
    e->input = result;
    e->result = e->is_jsonata && has_result(t) ? result : NULL;
    if (selector != NULL && result != NULL) {
        e->input = asl_interpolate(e, selector);
    }
    yyjson_mut_val *assign = tt_json_member(t->state, TT_STR("Assign"));
    if (e->input != NULL && asl_assign(x, t, e, assign, &variables)) {
        yyjson_mut_val *path = tt_json_member(t->state, TT_STR("ResultPath"));
        e->input = apply_result_path(e, t, path, e->input);
        output = e->input != NULL ? asl_output(e, t->state, apply_path(e, t, "OutputPath")) : NULL;
    }
    e->field = t->at;
    if (output == NULL || !asl_fits(x, e, output)) {
        asl_raise_eval(x, t, e);
        return;
    }
    t->scope.variables = variables;
    asl_transition(x, t, output, tt_json_mut_get_str(t->state, "Next"));
}

static void end_thread(struct asl_execution *x, struct asl_thread *t)
{
    struct asl_thread *parent = t->parent;
    TT_ASSERT(!t->is_queued);
    t->phase = ASL_ENDED;
    t->due_ms = 0;
    if (parent != NULL) {
        t->queued = parent->ended;
        parent->ended = t;
        asl_ready(x, parent, ASL_FANOUT);
    } else {
        asl_finish(x, t->has_failed ? TT_ASL_FAILED : TT_ASL_SUCCEEDED, t->error, t->cause);
    }
}

void asl_transition(struct asl_execution *x, struct asl_thread *t, yyjson_mut_val *output,
                    struct tt_str next)
{
    yyjson_mut_val *details = asl_details(x);
    asl_put_str(x, details, "name", t->at);
    asl_put(x, details, "output", output);
    if (yyjson_mut_obj_size(t->assigned) > 0) {
        asl_put(x, details, "assignedVariables", t->assigned);
    }
    asl_state_event(x, t, "StateExited", "stateExitedEventDetails", details);
    t->input = output;
    t->redrive = NULL;
    t->retry_count = 0;
    t->attempts = NULL;
    t->job = (struct asl_job){.number = 0};
    if (next.ptr == NULL) {
        end_thread(x, t);
        return;
    }
    t->at = next;
    asl_ready(x, t, ASL_ENTER);
}

void asl_finish(struct asl_execution *x, enum tt_asl_status status, struct tt_str error,
                struct tt_str cause)
{
    static const struct {
        const char *type; /* event type */
        const char *details_key;
    } ends[] = {
        [TT_ASL_SUCCEEDED] = {"ExecutionSucceeded", "executionSucceededEventDetails"},
        [TT_ASL_FAILED] = {"ExecutionFailed", "executionFailedEventDetails"},
        [TT_ASL_TIMED_OUT] = {"ExecutionTimedOut", "executionTimedOutEventDetails"},
        [TT_ASL_ABORTED] = {"ExecutionAborted", "executionAbortedEventDetails"},
    };
    yyjson_mut_val *details = asl_details(x);
    TT_ASSERT(status != TT_ASL_RUNNING);
    if (status == TT_ASL_SUCCEEDED) {
        asl_put(x, details, "output", x->root->input);
    }
    asl_put_str(x, details, "error", error);
    asl_put_str(x, details, "cause", cause.len > 0 ? cause : TT_STR_NONE);
    asl_event(x, x->root, ends[status].type, ends[status].details_key, details);
    x->status = status;
    x->root->error = error;
    x->root->cause = cause;
}

/* ---- errors ---- */

static bool error_matches(yyjson_mut_val *names, struct tt_str error)
{
    size_t i, count;
    yyjson_mut_val *item;
    bool is_timeout = tt_str_eq_c(error, "States.Timeout");
    bool is_special = tt_str_eq_c(error, DATA_LIMIT);
    if (tt_str_eq_c(error, ASL_RUNTIME)) {
        return false; /* States.Runtime is never retried or caught */
    }
    yyjson_mut_arr_foreach(names, i, count, item)
    {
        struct tt_str name = tt_json_mut_str_of(item);
        if ((error.ptr != NULL && tt_str_eq(name, error)) ||
            (tt_str_eq_c(name, "States.ALL") && !is_special) ||
            (tt_str_eq_c(name, "States.TaskFailed") && !is_special && !is_timeout)) {
            return true;
        }
    }
    return false;
}

yyjson_mut_val *tt_asl_handler(yyjson_mut_val *list, struct tt_str error, size_t *ret_index)
{
    size_t i, count;
    yyjson_mut_val *handler;
    yyjson_mut_arr_foreach(list, i, count, handler)
    {
        if (error_matches(tt_json_member(handler, TT_STR("ErrorEquals")), error)) {
            *ret_index = i;
            return handler;
        }
    }
    return NULL;
}

static uint64_t retry_delay_ms(struct asl_execution *x, yyjson_mut_val *retrier, uint64_t attempts)
{
    double rate = 2.0;
    double seconds = (double)tt_json_mut_get_i64(retrier, "IntervalSeconds", 1);
    int64_t limit = tt_json_mut_get_i64(retrier, "MaxDelaySeconds", 31622400);
    (void)tt_json_to_double(tt_json_member(retrier, TT_STR("BackoffRate")), &rate);
    seconds = fmin(seconds * pow(rate, (double)attempts), (double)limit);
    if (tt_str_eq_c(tt_json_mut_get_str(retrier, "JitterStrategy"), "FULL")) {
        seconds *= tt_rng_unit(&x->rng);
    }
    return (uint64_t)(seconds * 1000);
}

bool asl_retry(struct asl_execution *x, struct asl_thread *t, struct tt_str error)
{
    yyjson_mut_val *list = tt_json_member(t->state, TT_STR("Retry"));
    size_t index = 0;
    yyjson_mut_val *retrier = tt_asl_handler(list, error, &index);
    size_t count = yyjson_mut_arr_size(list);
    if (retrier == NULL || count > RETRIERS_MAX) {
        return false;
    }
    if (t->attempts == NULL) {
        t->attempts = asl_alloc(x, count * sizeof *t->attempts);
    }
    int64_t limit = tt_json_mut_get_i64(retrier, "MaxAttempts", 3);
    if (t->attempts == NULL || t->attempts[index] >= (uint64_t)limit) {
        return false;
    }
    uint64_t delay_ms = retry_delay_ms(x, retrier, t->attempts[index]);
    t->attempts[index]++;
    t->retry_count++;
    t->job = (struct asl_job){.number = 0};
    t->phase = ASL_RETRY;
    t->due_ms = x->run->env.now_ms + delay_ms;
    return true;
}

static yyjson_mut_val *error_value(struct asl_execution *x, struct tt_str error,
                                   struct tt_str cause)
{
    yyjson_mut_val *out = asl_details(x);
    yyjson_mut_val *null = yyjson_mut_null(x->doc);
    asl_put(x, out, "Error",
            error.ptr != NULL ? yyjson_mut_strn(x->doc, error.ptr, error.len) : null);
    asl_put(x, out, "Cause",
            cause.ptr != NULL ? yyjson_mut_strn(x->doc, cause.ptr, cause.len) : null);
    return out;
}

static void fail_thread(struct asl_execution *x, struct asl_thread *t, struct tt_str error,
                        struct tt_str cause)
{
    t->has_failed = true;
    t->error = error;
    t->cause = cause;
    end_thread(x, t);
}

/* Returns the cause of the error in `e`, and emits EvaluationFailed for a JSONata error. */
static struct tt_str report_eval(struct asl_execution *x, struct asl_thread *t,
                                 const struct asl_eval *e)
{
    struct tt_str cause = tt_str_c(tt_arena_printf(
        x->arena,
        "An error occurred while executing the state '%.*s' (entered at the event id #%llu). %.*s",
        TT_STR_ARG(t->at), (unsigned long long)t->entered_event, TT_STR_ARG(e->cause)));
    x->is_full = x->is_full || cause.ptr == NULL;
    if (!tt_str_eq_c(e->error, ASL_QUERY_ERROR)) {
        return cause;
    }
    /* In Step Functions, this event has the same predecessor as a StateEntered event before it. */
    uint64_t age = x->event_count - t->entered_event;
    if (t->last_event == t->entered_event && age < x->events.count && !t->is_quiet &&
        !tt_str_eq_c(e->location, "Timestamp")) {
        t->last_event =
            ((struct tt_asl_event *)x->events.items)[x->events.count - 1 - age].previous;
    }
    yyjson_mut_val *details = asl_details(x);
    asl_put_str(x, details, "error", e->error);
    asl_put_str(x, details, "cause", cause);
    asl_put_str(x, details, "location", e->location);
    asl_put_str(x, details, "state", t->at);
    asl_event(x, t, "EvaluationFailed", "evaluationFailedEventDetails", details);
    return cause;
}

void asl_catch(struct asl_execution *x, struct asl_thread *t, struct tt_str error,
               struct tt_str cause)
{
    size_t index;
    yyjson_mut_val *catcher =
        tt_asl_handler(tt_json_member(t->state, TT_STR("Catch")), error, &index);
    yyjson_mut_val *variables;
    struct asl_eval e;
    if (catcher == NULL) {
        fail_thread(x, t, error, cause);
        return;
    }
    asl_eval_init(x, t, &e);
    e.input = e.error_output = error_value(x, error, cause);
    e.rule_list = "Catch";
    e.rule_index = index;
    yyjson_mut_val *output =
        asl_assign(x, t, &e, tt_json_member(catcher, TT_STR("Assign")), &variables)
            ? apply_result_path(&e, t, tt_json_member(catcher, TT_STR("ResultPath")), e.input)
            : NULL;
    output = asl_output(&e, catcher, output);
    if (output == NULL || !asl_fits(x, &e, output)) {
        fail_thread(x, t, e.error, e.is_jsonata ? report_eval(x, t, &e) : e.cause);
        return;
    }
    t->scope.variables = variables;
    asl_transition(x, t, output, tt_json_mut_get_str(catcher, "Next"));
}

void asl_raise(struct asl_execution *x, struct asl_thread *t, struct tt_str error,
               struct tt_str cause)
{
    if (!asl_retry(x, t, error)) {
        asl_catch(x, t, error, cause);
    }
}

void asl_raise_eval(struct asl_execution *x, struct asl_thread *t, const struct asl_eval *e)
{
    if (!asl_has_failed(e)) {
        x->is_full = true; /* a value is missing without an error only if its allocation failed */
        return;
    }
    struct tt_str cause = report_eval(x, t, e);
    if (asl_retry(x, t, e->error)) {
        return;
    }
    if (tt_str_eq_c(e->error, ASL_QUERY_ERROR) && (asl_is(t, "Map") || asl_is(t, "Parallel"))) {
        asl_state_event(x, t, "StateFailed", NULL, NULL);
    }
    asl_catch(x, t, e->error, cause);
}
