#include "lib/asl/states.h"

#include "lib/asl/choice.h"
#include "lib/asl/expression.h"
#include "lib/asl/flow.h"
#include "lib/asl/jsonata.h"

void asl_enter(struct asl_execution *x, struct asl_thread *t)
{
    yyjson_mut_val *details = asl_details(x);
    x->spent += asl_find_state(t);
    t->entered_ms = x->run->env.now_ms;
    TT_ASSERT(t->state != NULL); /* guaranteed by validation */
    asl_put_str(x, details, "name", t->at);
    asl_put(x, details, "input", t->input);
    asl_state_event(x, t, "StateEntered", "stateEnteredEventDetails", details);
    t->entered_event = t->last_event;
    t->phase = ASL_RUN;
}

void asl_run_pass(struct asl_execution *x, struct asl_thread *t)
{
    struct asl_eval e;
    asl_eval_init(x, t, &e);
    yyjson_mut_val *parameters = tt_json_member(t->state, TT_STR("Parameters"));
    yyjson_mut_val *result = tt_json_member(t->state, TT_STR("Result"));
    e.input = asl_effective_input(&e, t);
    if (parameters != NULL && e.input != NULL) {
        e.input = asl_interpolate(&e, parameters);
    }
    asl_leave(x, t, &e, result != NULL && e.input != NULL ? result : e.input);
}

void asl_run_succeed(struct asl_execution *x, struct asl_thread *t)
{
    struct asl_eval e;
    asl_eval_init(x, t, &e);
    asl_leave(x, t, &e, asl_effective_input(&e, t));
}

/* Returns the string in `field`, or the one that `path_field` resolves to. The ptr is NULL if
 * neither field is present. */
static struct tt_str text_of(struct asl_eval *e, const struct asl_thread *t, const char *field,
                             const char *path_field)
{
    struct tt_str path = tt_json_mut_get_str(t->state, path_field);
    if (path.ptr == NULL) {
        return tt_json_mut_str_of(asl_field(e, t->state, field, ASL_EXPECT_STRING));
    }
    e->field = tt_str_c(path_field);
    yyjson_mut_val *val = asl_evaluate(e, path);
    if (val != NULL && !yyjson_mut_is_str(val)) {
        (void)asl_fail(e, ASL_RUNTIME, "The %s field must resolve to a string: %.*s", path_field,
                       TT_STR_ARG(path));
    }
    return tt_json_mut_str_of(val);
}

void asl_run_fail(struct asl_execution *x, struct asl_thread *t)
{
    struct asl_eval e;
    asl_eval_init(x, t, &e);
    struct tt_str error = text_of(&e, t, "Error", "ErrorPath");
    struct tt_str cause = text_of(&e, t, "Cause", "CausePath");
    if (e.is_jsonata && error.len + cause.len > x->run->limits->payload_size_max) {
        (void)asl_fail(&e, "States.DataLimitExceeded", "The error and its cause are too large.");
    }
    if (asl_has_failed(&e)) {
        asl_raise_eval(x, t, &e);
    } else {
        asl_raise(x, t, error, cause);
    }
}

/* ---- Choice ---- */

/* Returns the first rule that matches, or NULL if none does. */
static yyjson_mut_val *choose(struct asl_eval *e, yyjson_mut_val *rules)
{
    size_t i, count;
    yyjson_mut_val *rule;
    yyjson_mut_arr_foreach(rules, i, count, rule)
    {
        e->rule_list = "Choices";
        e->rule_index = i;
        bool holds = e->is_jsonata
                         ? yyjson_mut_is_true(asl_field(e, rule, "Condition", ASL_EXPECT_BOOLEAN))
                         : asl_rule_holds(e, rule);
        if (holds || asl_has_failed(e)) {
            return holds ? rule : NULL;
        }
    }
    e->rule_list = NULL;
    return NULL;
}

void asl_run_choice(struct asl_execution *x, struct asl_thread *t)
{
    struct asl_eval e;
    asl_eval_init(x, t, &e);
    e.input = asl_effective_input(&e, t);
    yyjson_mut_val *rule =
        e.input != NULL ? choose(&e, tt_json_member(t->state, TT_STR("Choices"))) : NULL;
    struct tt_str next =
        rule != NULL ? tt_json_mut_get_str(rule, "Next") : tt_json_mut_get_str(t->state, "Default");
    if (next.ptr == NULL && !asl_has_failed(&e)) {
        (void)asl_fail(&e, "States.NoChoiceMatched",
                       "Failed to transition out of the state. The state's choices do not match "
                       "the input and there is no Default.");
    }
    yyjson_mut_val *holder = rule != NULL ? rule : t->state;
    yyjson_mut_val *assign = tt_json_member(holder, TT_STR("Assign"));
    yyjson_mut_val *output = NULL, *variables;
    if (!asl_has_failed(&e) && asl_assign(x, t, &e, assign, &variables)) {
        yyjson_mut_val *path = tt_json_member(t->state, TT_STR("OutputPath"));
        e.field = TT_STR("OutputPath");
        output = path == NULL               ? asl_output(&e, holder, e.input)
                 : yyjson_mut_is_null(path) ? asl_details(x)
                                            : asl_evaluate(&e, tt_json_mut_str_of(path));
    }
    e.field = t->at;
    if (output == NULL || !asl_fits(x, &e, output)) {
        asl_raise_eval(x, t, &e);
        return;
    }
    t->scope.variables = variables;
    asl_transition(x, t, output, next);
}

/* ---- Wait ---- */

static yyjson_mut_val *path_value(struct asl_eval *e, const struct asl_thread *t, const char *field,
                                  struct tt_str *ret_path)
{
    *ret_path = tt_json_mut_get_str(t->state, field);
    e->field = tt_str_c(field);
    yyjson_mut_val *val = ret_path->ptr != NULL ? asl_lookup(e, *ret_path) : NULL;
    if (ret_path->ptr != NULL && val == NULL) {
        (void)asl_fail(e, ASL_RUNTIME, "The %s parameter does not reference an input value: %.*s",
                       field, TT_STR_ARG(*ret_path));
    }
    return val;
}

/* Returns the time at which the wait ends. The result is meaningless after an error. */
static uint64_t wait_until(struct asl_execution *x, struct asl_eval *e, const struct asl_thread *t)
{
    struct tt_str seconds_path, time_path;
    yyjson_mut_val *seconds = path_value(e, t, "SecondsPath", &seconds_path);
    yyjson_mut_val *time = path_value(e, t, "TimestampPath", &time_path);
    int64_t count = 0;
    uint64_t until = 0;
    seconds = seconds_path.ptr != NULL ? seconds : tt_json_member(t->state, TT_STR("Seconds"));
    time = time_path.ptr != NULL ? time : tt_json_member(t->state, TT_STR("Timestamp"));
    struct tt_str shown = asl_text_of(e->arena, seconds, 256);
    if (seconds == NULL && time != NULL && !asl_timestamp(time, &until)) {
        (void)asl_fail(e, ASL_RUNTIME,
                       "The TimestampPath parameter does not reference a valid ISO-8601 extended "
                       "offset date-time format string: %.*s == %.*s",
                       TT_STR_ARG(time_path), TT_STR_ARG(tt_json_mut_str_of(time)));
    } else if (seconds != NULL && !tt_json_mut_to_i64(seconds, &count)) {
        (void)asl_fail(e, ASL_RUNTIME,
                       "The SecondsPath parameter cannot be parsed as a long value: %.*s == %.*s",
                       TT_STR_ARG(seconds_path), TT_STR_ARG(shown));
    } else if (count < 0 || count > 99999999) {
        (void)asl_fail(
            e, ASL_RUNTIME, "The SecondsPath parameter references a %s value: %.*s == %.*s",
            count < 0 ? "negative" : "too large", TT_STR_ARG(seconds_path), TT_STR_ARG(shown));
    }
    return seconds != NULL ? x->run->env.now_ms + (uint64_t)count * 1000 : until;
}

/* Returns the time at which the wait of a JSONata state ends, like wait_until. */
static uint64_t jsonata_wait_until(struct asl_eval *e, const struct asl_thread *t)
{
    int64_t seconds = 0;
    uint64_t until = 0;
    bool is_present;
    yyjson_mut_val *time = asl_field(e, t->state, "Timestamp", ASL_EXPECT_STRING);
    if (time != NULL && !asl_timestamp(time, &until)) {
        (void)asl_fail(e, asl_value_error(e, "Timestamp"),
                       "The Timestamp field cannot be parsed as an ISO-8601 extended offset "
                       "date-time format string: %.*s",
                       TT_STR_ARG(tt_json_mut_str_of(time)));
    }
    return asl_number(e, t, "Seconds", &seconds, &is_present) ? e->now_ms + (uint64_t)seconds * 1000
                                                              : until;
}

void asl_run_wait(struct asl_execution *x, struct asl_thread *t)
{
    struct asl_eval e;
    asl_eval_init(x, t, &e);
    e.input = asl_effective_input(&e, t);
    uint64_t until = e.is_jsonata      ? jsonata_wait_until(&e, t)
                     : e.input != NULL ? wait_until(x, &e, t)
                                       : 0;
    if (asl_has_failed(&e)) {
        asl_raise_eval(x, t, &e);
        return;
    }
    t->phase = ASL_WAIT;
    t->due_ms = until;
    if (until <= x->run->env.now_ms) {
        asl_end_wait(x, t);
    }
}

void asl_end_wait(struct asl_execution *x, struct asl_thread *t)
{
    struct asl_eval e;
    asl_eval_init(x, t, &e);
    t->due_ms = 0;
    asl_leave(x, t, &e, asl_effective_input(&e, t));
}
