/* Task states: requests for external work, and their results.
 * Each task has a number that is never reused, so a result for a task that is no longer awaited has
 * no effect. The resource determines which history events are emitted: those for activities, Lambda
 * functions or service integrations. */
#include <openssl/evp.h>
#include <stdio.h>

#include "base/intmath.h"
#include "lib/asl/expression.h"
#include "lib/asl/flow.h"
#include "lib/asl/states.h"

enum { SECONDS_MAX = 99999999 }; /* the same as for a literal timeout */

enum kind { ACTIVITY, FUNCTION, SERVICE };
enum task_event { SCHEDULED, STARTED, SUBMITTED, SUCCEEDED, FAILED, TIMED_OUT };

static const struct {
    const char *type;        /* NULL: no event is emitted */
    const char *details_key; /* NULL: the event has no details */
} events[3][6] = {
    [ACTIVITY] = {{"ActivityScheduled", "activityScheduledEventDetails"},
                  {"ActivityStarted", "activityStartedEventDetails"},
                  {NULL, NULL},
                  {"ActivitySucceeded", "activitySucceededEventDetails"},
                  {"ActivityFailed", "activityFailedEventDetails"},
                  {"ActivityTimedOut", "activityTimedOutEventDetails"}},
    [FUNCTION] = {{"LambdaFunctionScheduled", "lambdaFunctionScheduledEventDetails"},
                  {"LambdaFunctionStarted", NULL},
                  {NULL, NULL},
                  {"LambdaFunctionSucceeded", "lambdaFunctionSucceededEventDetails"},
                  {"LambdaFunctionFailed", "lambdaFunctionFailedEventDetails"},
                  {"LambdaFunctionTimedOut", "lambdaFunctionTimedOutEventDetails"}},
    [SERVICE] = {{"TaskScheduled", "taskScheduledEventDetails"},
                 {"TaskStarted", "taskStartedEventDetails"},
                 {"TaskSubmitted", "taskSubmittedEventDetails"},
                 {"TaskSucceeded", "taskSucceededEventDetails"},
                 {"TaskFailed", "taskFailedEventDetails"},
                 {"TaskTimedOut", "taskTimedOutEventDetails"}},
};

static struct tt_str resource_of(const struct asl_thread *t)
{
    return tt_json_mut_get_str(t->state, "Resource");
}

/* Classifies a resource and splits a service ARN: "arn:aws:states:::lambda:invoke" gives type
 * "lambda" and name "invoke". */
static enum kind kind_of(struct tt_str resource, struct tt_str *ret_type, struct tt_str *ret_name)
{
    static const char service[] = "arn:aws:states:::";
    *ret_name = resource;
    *ret_type = TT_STR_NONE;
    if (tt_str_starts(resource, TT_STR("arn:aws:lambda:"))) {
        return FUNCTION;
    }
    if (!tt_str_starts(resource, TT_STR(service))) {
        return ACTIVITY;
    }
    struct tt_str rest = tt_str_skip(resource, sizeof service - 1);
    size_t colon = 0;
    bool is_sdk = tt_str_starts(rest, TT_STR("aws-sdk:"));
    for (size_t i = 0, seen = 0; i < rest.len && colon == 0; i++) {
        seen += rest.ptr[i] == ':';
        colon = rest.ptr[i] == ':' && seen == (is_sdk ? 2 : 1) ? i : 0;
    }
    *ret_type = tt_str_head(rest, colon);
    *ret_name = tt_str_skip(rest, colon > 0 ? colon + 1 : 0);
    return SERVICE;
}

static void emit(struct asl_execution *x, struct asl_thread *t, enum task_event task_event,
                 yyjson_mut_val *details)
{
    struct tt_str type, name;
    enum kind kind = kind_of(resource_of(t), &type, &name);
    if (kind == SERVICE) {
        asl_put_str(x, details, "resourceType", type);
        asl_put_str(x, details, "resource", name);
    }
    if (events[kind][task_event].type != NULL) {
        asl_event(x, t, events[kind][task_event].type, events[kind][task_event].details_key,
                  details);
    }
}

/* ---- starting ---- */

/* Creates a task token. The prefix identifies the task; the rest is unpredictable without the
 * step's secret. */
static struct tt_str create_token(struct asl_execution *x, uint64_t number)
{
    uint8_t in[sizeof x->run->env.secret + sizeof number];
    uint8_t digest[EVP_MAX_MD_SIZE];
    unsigned size = 0;
    struct tt_str prefix = x->info.task_prefix;
    size_t out_size = prefix.len + 96;
    char *out = asl_alloc(x, out_size);
    memcpy(in, x->run->env.secret, sizeof x->run->env.secret);
    memcpy(in + sizeof x->run->env.secret, &number, sizeof number);
    if (out == NULL || EVP_Digest(in, sizeof in, digest, &size, EVP_sha256(), NULL) != 1) {
        x->is_full = true;
        return TT_STR_NONE;
    }
    int head = prefix.len == 0 ? 0
                               : snprintf(out, out_size, "%.*s-%llu.", TT_STR_ARG(prefix),
                                          (unsigned long long)number);
    TT_ASSERT(head >= 0 && (size_t)head + 48 < out_size);
    return tt_str(out, (size_t)head + tt_hex_encode(digest, 24, out + head));
}

/* Returns the timeout in `field` in milliseconds, or 0 if there is none. */
static uint64_t limit_of(struct asl_eval *e, const struct asl_thread *t, const char *field)
{
    int64_t seconds;
    bool is_present;
    if (!asl_number(e, t, field, &seconds, &is_present)) {
        return 0;
    }
    return (uint64_t)(seconds < SECONDS_MAX ? seconds : SECONDS_MAX) * 1000;
}

static uint64_t earlier(uint64_t a, uint64_t b)
{
    return a == 0 || (b != 0 && b < a) ? b : a;
}

/* Evaluates Credentials.RoleArn. Returns "" if the state has no Credentials. */
static struct tt_str role_of(struct asl_eval *e, const struct asl_thread *t)
{
    yyjson_mut_val *credentials = tt_json_member(t->state, TT_STR("Credentials"));
    if (credentials == NULL || asl_has_failed(e)) {
        return TT_STR("");
    }
    e->field = TT_STR("Credentials");
    struct tt_str role = tt_json_mut_get_text(asl_interpolate(e, credentials), "RoleArn");
    if (role.len == 0 && !asl_has_failed(e)) {
        (void)asl_fail(e, ASL_RUNTIME, "The field 'Credentials.RoleArn' must be the ARN of a role");
    }
    return role;
}

static void schedule(struct asl_execution *x, struct asl_thread *t, yyjson_mut_val *input,
                     struct tt_str role)
{
    struct tt_asl_task *task = asl_append(x, &x->tasks, sizeof *task);
    yyjson_mut_val *details = asl_details(x);
    struct tt_str type, name;
    bool is_service = kind_of(resource_of(t), &type, &name) == SERVICE;
    uint64_t now_ms = x->run->env.now_ms;
    if (task == NULL) {
        return;
    }
    *task = (struct tt_asl_task){.number = t->job.number,
                                 .state = t->at,
                                 .resource = resource_of(t),
                                 .token = t->job.token,
                                 .input = input,
                                 .role = role,
                                 .deadline_ms = t->job.deadline_ms,
                                 .heartbeat_ms = t->job.heartbeat_ms};
    asl_put(x, details, is_service ? "parameters" : "input", input);
    if (!is_service) {
        asl_put_str(x, details, "resource", resource_of(t));
    }
    if (role.len > 0) {
        yyjson_mut_val *credentials = asl_details(x);
        asl_put_str(x, credentials, "roleArn", role);
        asl_put(x, details, "taskCredentials", credentials);
    }
    if (t->job.deadline_ms > 0) {
        asl_put_u64(x, details, "timeoutInSeconds", (t->job.deadline_ms - now_ms) / 1000);
    }
    if (t->job.heartbeat_ms > 0) {
        asl_put_u64(x, details, "heartbeatInSeconds", t->job.heartbeat_ms / 1000);
    }
    emit(x, t, SCHEDULED, details);
    t->phase = ASL_TASK;
    t->due_ms = earlier(t->job.deadline_ms, t->job.heartbeat_due_ms);
}

void asl_run_task(struct asl_execution *x, struct asl_thread *t)
{
    struct asl_eval e;
    uint64_t now_ms = x->run->env.now_ms;
    t->job = (struct asl_job){.number = ++x->task_count};
    t->job.token = create_token(x, t->job.number);
    asl_eval_init(x, t, &e);
    e.input = asl_effective_input(&e, t);
    struct tt_str role = role_of(&e, t);
    if (e.input != NULL) {
        uint64_t timeout_ms = limit_of(&e, t, "TimeoutSeconds");
        t->job.heartbeat_ms = limit_of(&e, t, "HeartbeatSeconds");
        t->job.deadline_ms = timeout_ms > 0 ? now_ms + timeout_ms : 0;
        t->job.heartbeat_due_ms = t->job.heartbeat_ms > 0 ? now_ms + t->job.heartbeat_ms : 0;
    }
    e.input = asl_arguments(&e, t);
    e.field = t->at;
    if (!asl_has_failed(&e) && x->run->has_resource != NULL &&
        !x->run->has_resource(x->run->resources, resource_of(t))) {
        (void)asl_fail(&e, ASL_RUNTIME, "The activity %.*s does not exist.",
                       TT_STR_ARG(resource_of(t)));
    }
    if (asl_has_failed(&e) || !asl_fits(x, &e, e.input)) {
        asl_raise_eval(x, t, &e);
        return;
    }
    schedule(x, t, e.input, role);
}

void asl_request(struct asl_execution *x, struct asl_thread *t, struct tt_str resource,
                 yyjson_mut_val *input)
{
    struct tt_asl_task *task = asl_append(x, &x->tasks, sizeof *task);
    t->job = (struct asl_job){.number = ++x->task_count};
    if (task != NULL) {
        *task = (struct tt_asl_task){.number = t->job.number,
                                     .state = t->at,
                                     .resource = resource,
                                     .token = create_token(x, t->job.number),
                                     .input = input};
    }
}

/* ---- results ---- */

static void fail_task(struct asl_execution *x, struct asl_thread *t, enum task_event task_event,
                      struct tt_str error, struct tt_str cause)
{
    yyjson_mut_val *details = asl_details(x);
    asl_put_str(x, details, "error", error);
    asl_put_str(x, details, "cause", task_event != TIMED_OUT ? cause : TT_STR_NONE);
    emit(x, t, task_event, details);
    asl_raise(x, t, error, cause);
}

/* Reports whether an entry of the Retry or Catch `list` names `error` explicitly. */
static bool is_named(const struct asl_thread *t, const char *list, const char *error)
{
    size_t i, count, n, names;
    yyjson_mut_val *handler, *name;
    bool found = false;
    yyjson_mut_arr_foreach(tt_json_member(t->state, tt_str_c(list)), i, count, handler)
    {
        yyjson_mut_arr_foreach(tt_json_member(handler, TT_STR("ErrorEquals")), n, names, name)
        {
            found = found || tt_str_eq_c(tt_json_mut_str_of(name), error);
        }
    }
    return found;
}

/* Postpones `due_ms`, the end of a timeout of `length_ms`, until a worker has had time to report
 * after downtime. */
static uint64_t add_grace(const struct tt_asl_env *env, uint64_t due_ms, uint64_t length_ms)
{
    return due_ms > 0 && env->active_since_ms > 0
               ? tt_u64_max(due_ms, env->active_since_ms + tt_u64_min(length_ms, env->grace_ms))
               : due_ms;
}

/* Reports whether the task's deadline limits the validity of a decision or of a token. */
static bool has_strict_deadline(const struct asl_thread *t)
{
    return tt_str_eq_c(resource_of(t), "approval") ||
           tt_str_ends(resource_of(t), TT_STR(".waitForTaskToken"));
}

/* A missed heartbeat raises States.Timeout, unless the state names States.HeartbeatTimeout
 * explicitly. */
void asl_task_due(struct asl_execution *x, struct asl_thread *t)
{
    const struct tt_asl_env *env = &x->run->env;
    uint64_t deadline_ms = t->job.deadline_ms;
    if (!has_strict_deadline(t) && deadline_ms > t->entered_ms) {
        deadline_ms = add_grace(env, deadline_ms, deadline_ms - t->entered_ms);
    }
    uint64_t due_ms =
        earlier(deadline_ms, add_grace(env, t->job.heartbeat_due_ms, t->job.heartbeat_ms));
    if (due_ms > env->now_ms) {
        t->due_ms = due_ms;
        return;
    }
    x->is_interrupted |= t->entered_ms < env->active_since_ms;
    bool is_late = deadline_ms > 0 && deadline_ms <= env->now_ms;
    const char *heartbeat_error = "States.HeartbeatTimeout";
    bool has_name = !is_late && (is_named(t, "Retry", heartbeat_error) ||
                                 is_named(t, "Catch", heartbeat_error));
    asl_cancel_task(x, t);
    fail_task(x, t, TIMED_OUT, has_name ? tt_str_c(heartbeat_error) : TT_STR("States.Timeout"),
              TT_STR(""));
}

void asl_cancel_task(struct asl_execution *x, struct asl_thread *t)
{
    uint64_t *number = asl_append(x, &x->cancelled, sizeof *number);
    if (number != NULL) {
        *number = t->job.number;
    }
}

static int succeed(struct asl_execution *x, struct asl_thread *t, struct tt_str output,
                   struct tt_err *err)
{
    yyjson_mut_doc *doc = NULL;
    struct tt_issues duplicates; /* the last duplicate member wins */
    struct asl_eval e;
    tt_issues_init(&duplicates, x->arena);
    int r = tt_json_parse(x->arena, output, TT_JSON_DUPLICATES_REPORT, &duplicates, &doc, err);
    if (r != TT_OK) {
        return TT_WRAP(err, r, "the output of task %llu", (unsigned long long)t->job.number);
    }
    yyjson_mut_val *result = yyjson_mut_doc_get_root(doc);
    asl_eval_init(x, t, &e);
    e.field = t->at;
    if (!asl_fits(x, &e, result)) {
        fail_task(x, t, FAILED, e.error, e.cause);
        return TT_OK;
    }
    yyjson_mut_val *details = asl_details(x);
    asl_put(x, details, "output", result);
    emit(x, t, SUCCEEDED, details);
    asl_leave(x, t, &e, result);
    return TT_OK;
}

static void start(struct asl_execution *x, struct asl_thread *t, struct tt_str worker)
{
    struct tt_str type, name;
    yyjson_mut_val *details = asl_details(x);
    if (worker.len > 0 && kind_of(resource_of(t), &type, &name) == ACTIVITY) {
        asl_put_str(x, details, "workerName", worker);
    }
    emit(x, t, STARTED, details);
}

/* Records the task's submission. `output` is the JSON response to the submission, or "" if
 * unknown. */
static void submit(struct asl_execution *x, struct asl_thread *t, struct tt_str output)
{
    yyjson_mut_val *details = asl_details(x);
    yyjson_mut_doc *doc = NULL;
    if (output.len > 0 &&
        tt_json_parse(x->arena, output, TT_JSON_DUPLICATES_REJECT, NULL, &doc, NULL) == TT_OK) {
        asl_put(x, details, "output", yyjson_mut_doc_get_root(doc));
    }
    emit(x, t, SUBMITTED, details);
}

int asl_task_signal(struct asl_execution *x, struct asl_thread *t,
                    const struct tt_asl_signal *signal, struct tt_err *err)
{
    switch (signal->kind) {
    case TT_ASL_TASK_STARTED:
        start(x, t, signal->worker);
        break;
    case TT_ASL_TASK_SUBMITTED:
        submit(x, t, signal->output);
        break;
    case TT_ASL_TASK_HEARTBEAT:
        if (t->job.heartbeat_ms > 0) {
            t->job.heartbeat_due_ms = x->run->env.now_ms + t->job.heartbeat_ms;
            t->due_ms = earlier(t->job.deadline_ms, t->job.heartbeat_due_ms);
        }
        break;
    case TT_ASL_TASK_SUCCEEDED:
        return succeed(x, t, signal->output, err);
    case TT_ASL_TASK_FAILED:
        fail_task(x, t, FAILED, signal->error, signal->cause);
        break;
    case TT_ASL_TIME:
    case TT_ASL_STOP:
    case TT_ASL_REDRIVE:
        break;
    }
    return TT_OK;
}
