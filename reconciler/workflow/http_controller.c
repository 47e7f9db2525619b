/* The built-in worker for Tasks whose resource is `http:invoke` or a function with an endpoint
 * (kind Function).
 *
 * It claims a new Task, sends the request as an effect (engine/effects/effect.h) and writes the
 * result to the Task's status. A finalizer keeps the Task until its effect is removed. Every
 * attempt carries the Task's uid as its idempotency key, which a restore preserves. If a response
 * is lost, only the target knows whether the request ran, and the state's Retry decides what
 * happens.
 *
 * Function tasks without an endpoint are left to workers. Unclaimed ones are indexed, so that a
 * Function created later picks them up. */
#include "lib/json/build.h"
#include "model/object/storable.h"
#include "reconciler/engine/effects/effect.h"
#include "reconciler/engine/fanout/fanout.h"
#include "reconciler/engine/index.h"
#include "reconciler/workflow/function.h"
#include "reconciler/workflow/http_task.h"
#include "reconciler/workflow/step.h"
#include "reconciler/workflow/workflow.h"

enum {
    TIMEOUT_MS_MAX = 60 * 1000,
    FUNCTION_MS_MAX = 15 * 60 * 1000, /* Lambda's limit */
    TEXT_SIZE_MAX = 120 << 10,        /* escaping in the request may double it */
    UNCLAIMED_MAX = 1000000,          /* unclaimed function tasks per namespace */
};
#define RESOURCE  "arn:aws:states:::http:invoke"
#define FINALIZER WORKFLOW_GROUP "/request"
#define CALL      "call"
#define TOO_LARGE "States.DataLimitExceeded"

struct http_controller {
    struct tt_controller base;  /* first member */
    struct tt_index *unclaimed; /* namespace to unclaimed function tasks */
};

struct http_pass {
    struct tt_pass *pass;          /* borrowed */
    struct tt_view view;           /* the Task */
    struct tt_object object;       /* mutable copy */
    struct function_task function; /* name "": an HTTP task */
    struct tt_effect_row call;     /* the request's effect */
};

static bool is_function(const struct http_pass *rec)
{
    return rec->function.name.len > 0;
}

/* ---- requests ---- */

/* Returns the request timeout. The execution enforces the deadline itself; spec.deadline is
 * truncated to seconds, so one second is added to avoid cancelling early. */
static uint32_t timeout_of(const struct http_pass *rec)
{
    uint64_t most_ms = is_function(rec) ? FUNCTION_MS_MAX : TIMEOUT_MS_MAX;
    uint64_t deadline_ms = 0, now_ms = rec->pass->now_ms;
    bool has_one = tt_time_parse(tt_view_str(&rec->view, "spec.deadline"), &deadline_ms);
    deadline_ms += 1000;
    uint64_t left_ms = has_one && deadline_ms > now_ms ? deadline_ms - now_ms : most_ms;
    return (uint32_t)(left_ms < most_ms ? left_ms : most_ms);
}

static yyjson_mut_val *fail(const struct http_pass *rec, const char *error, struct tt_str cause)
{
    return TT_JSON_BUILD(rec->object.doc, "{phase: %, error: %, cause: %}", TT_IN("Failed"),
                         TT_IN(error), TT_IN(cause));
}

/* Fails a Task whose request cannot be sent. */
static int reject(struct http_pass *rec, const char *error, struct tt_str cause, struct tt_err *err)
{
    yyjson_mut_val *status = fail(rec, error, cause);
    return status != NULL && tt_json_set(rec->object.doc, rec->object.root, "status", status)
               ? tt_pass_replace(rec->pass, &rec->view, &rec->object, err)
               : TT_TOO_LARGE(err, "the task status");
}

/* JSON-encodes a function's string payload, because the effector sends strings verbatim; older
 * servers understand this form too. Returns true if the result would be too large, so that the
 * effector must encode it. */
static bool defer_encoding(const struct http_pass *rec, yyjson_mut_val *input)
{
    yyjson_mut_val *body = tt_json_member(input, TT_STR("RequestBody"));
    TT_AUTO_BUF struct tt_buf text = {0};
    if (!is_function(rec) || !yyjson_mut_is_str(body)) {
        return false;
    }
    tt_buf_init(&text, TEXT_SIZE_MAX);
    tt_json_mut_write(&text, body);
    return !tt_buf_ok(&text) ||
           !tt_json_set_str(rec->object.doc, input, "RequestBody", tt_buf_view(&text));
}

static int begin(struct http_pass *rec, yyjson_mut_val *input, struct tt_str scope,
                 struct tt_err *err)
{
    yyjson_mut_doc *doc = rec->object.doc;
    bool is_deferred = defer_encoding(rec, input);
    const struct tt_effect effect = {
        .name = CALL,
        .class = is_function(rec) ? "function" : "http",
        .request =
            TT_JSON_BUILD(doc, "{namespace: %, scope: %?, isJson: %?, input: %}",
                          TT_IN(rec->view.ref.ns), TT_IN(scope), TT_IN(is_deferred), TT_IN(input)),
        .timeout_ms = timeout_of(rec),
        .token = tt_view_uid(&rec->view)};
    struct tt_err why;
    tt_err_init(&why);
    int r = effect.request != NULL ? tt_effect_begin(rec->pass, &rec->view, &effect, &why)
                                   : TT_ETOOLARGE;
    if (r == TT_ETOOLARGE) {
        return reject(rec, TOO_LARGE, TT_STR("the request exceeds the size limit"), err);
    }
    if (r != TT_OK) {
        return TT_FAIL(err, r, "%s", tt_err_cause(&why));
    }
    return tt_object_add_finalizer(&rec->object, TT_STR(FINALIZER)) &&
                   tt_json_set_str(doc, rec->object.root, "status.phase", TT_STR("Running"))
               ? tt_pass_replace(rec->pass, &rec->view, &rec->object, err)
               : TT_TOO_LARGE(err, "the task status");
}

static int claim(struct http_pass *rec, struct tt_err *err)
{
    yyjson_mut_doc *doc = rec->object.doc;
    struct tt_view endpoint;
    if (!is_function(rec)) {
        yyjson_val *input = tt_json_get(rec->view.root, "spec.input");
        const char *problem = http_task_problem(rec->pass->arena, input);
        return problem != NULL ? reject(rec, "States.Runtime", tt_str_c(problem), err)
                               : begin(rec, yyjson_val_mut_copy(doc, input), TT_STR(""), err);
    }
    int r = function_find_endpoint(rec->pass, rec->view.ref.ns, &rec->function, &endpoint, err);
    if (r != TT_OK || endpoint.item == NULL) {
        return r;
    }
    struct tt_str region = tt_view_str(&endpoint, "spec.region");
    const char *scope = region.len > 0 ? tt_arena_printf(rec->pass->arena, "aws:amz:%.*s:lambda",
                                                         TT_STR_ARG(region))
                                       : "";
    return scope != NULL ? begin(rec, function_request(doc, &rec->function, &rec->view, &endpoint),
                                 tt_str_c(scope), err)
                         : TT_TOO_LARGE(err, "the task status");
}

/* ---- responses ---- */

/* Builds the Task's status from the finished effect, with Step Functions error names. */
static yyjson_mut_val *status_of(const struct http_pass *rec)
{
    yyjson_mut_doc *doc = rec->object.doc;
    if (rec->call.code != TT_OK) {
        const char *error = rec->call.code == TT_EFORBIDDEN  ? "States.Permissions"
                            : rec->call.code == TT_ETIMEOUT  ? "States.Timeout"
                            : rec->call.code == TT_ETOOLARGE ? TOO_LARGE
                            : is_function(rec)               ? "Lambda.SdkClientException"
                            : rec->call.code == TT_EINVALID  ? "States.Runtime"
                                                             : "States.Http.Socket";
        return fail(rec, error, rec->call.message);
    }
    return is_function(rec) ? function_status(doc, &rec->function, rec->call.result)
                            : http_task_status(rec->pass->arena, doc, rec->call.result);
}

/* Removes the effect and the finalizer once the Task has its result or is being deleted. */
static int finalize(struct http_pass *rec, struct tt_err *err)
{
    bool is_removed;
    tt_object_remove_finalizer(&rec->object, TT_STR(FINALIZER), &is_removed);
    int r = tt_effect_remove(rec->pass, &rec->view, CALL, err);
    if (r != TT_OK || !is_removed) {
        return r;
    }
    return tt_view_is_deleting(&rec->view)
               ? tt_pass_update(rec->pass, &rec->view, &rec->object, TT_PART_MAIN, err)
               : tt_pass_replace(rec->pass, &rec->view, &rec->object, err);
}

static int sync_task(struct http_pass *rec, struct tt_err *err)
{
    struct tt_str phase = tt_view_str(&rec->view, "status.phase");
    if (tt_view_is_deleting(&rec->view)) {
        return finalize(rec, err);
    }
    if (rec->call.state == TT_EFFECT_OPEN) {
        return TT_OK; /* its completion enqueues this key */
    }
    if (rec->call.state == TT_EFFECT_NONE) {
        return phase.len == 0 ? claim(rec, err) : TT_OK;
    }
    if (!tt_str_eq_c(phase, "Running")) {
        return finalize(rec, err); /* completed through its task token meanwhile */
    }
    yyjson_mut_val *status = status_of(rec);
    if (!tt_value_is_storable(status, 1)) {
        status = fail(rec, "States.Runtime", TT_STR("the response " TT_NOT_STORABLE));
    }
    return status != NULL && tt_json_set(rec->object.doc, rec->object.root, "status", status)
               ? finalize(rec, err)
               : TT_TOO_LARGE(err, "the task status");
}

static int reconcile_http(struct tt_controller *self, struct tt_pass *pass,
                          const struct tt_view *view, struct tt_err *err)
{
    struct http_pass rec = {.pass = pass, .view = *view};
    (void)self; /* its index only selects the Tasks to enqueue */
    rec.function = function_task_of(&rec.view);
    if (!is_function(&rec) && !tt_str_eq_c(tt_view_str(&rec.view, "spec.resource"), RESOURCE)) {
        return TT_OK;
    }
    int r = tt_pass_edit(pass, &rec.view, &rec.object, err);
    if (r == TT_OK) {
        r = tt_effect_get(pass, &rec.view, CALL, &rec.call, err);
    }
    return r == TT_OK ? sync_task(&rec, err) : r;
}

/* ---- observing ---- */

static struct http_controller *self_of(struct tt_controller *base)
{
    return TT_CONTAINER_OF(base, struct http_controller, base);
}

static void enqueue_task(void *ctx, struct tt_str task)
{
    struct tt_object_ref ref;
    if (tt_key_parse(task, &ref)) {
        tt_observe_object(ctx, ref.ns, ref.name);
    }
}

/* Indexes and enqueues an HTTP or function task. Most Tasks are for other workers, which a text
 * search detects without parsing. */
static void observe_task(const struct http_controller *self, const struct tt_change *change,
                         struct tt_observer *observer)
{
    const struct tt_item *item = change->item != NULL ? change->item : change->prev;
    struct tt_view task;
    if (!(tt_observe_contains(observer, item, "\"" RESOURCE "\"") ||
          tt_observe_contains(observer, item, "lambda:")) ||
        !tt_observe_view(observer, item, &task)) {
        return;
    }
    bool is_unclaimed = change->item != NULL && function_task_of(&task).name.len > 0 &&
                        tt_view_str(&task, "status.phase").len == 0;
    (is_unclaimed ? tt_index_add : tt_index_remove)(self->unclaimed, task.ref.ns, item->key);
    if (change->item != NULL) {
        tt_observe_object(observer, task.ref.ns, task.ref.name);
    }
}

static void http_observe(struct tt_controller *base, const struct tt_change *change,
                         const struct tt_object_ref *ref, struct tt_observer *observer)
{
    if (!tt_str_eq_c(ref->group, WORKFLOW_GROUP)) {
        return;
    }
    if (tt_str_eq_c(ref->resource, "tasks")) {
        observe_task(self_of(base), change, observer);
    } else if (tt_str_eq_c(ref->resource, "functions") && change->item != NULL) {
        tt_observe_each(observer, self_of(base)->unclaimed, ref->ns, enqueue_task, 0);
    }
}

static void http_reset(struct tt_controller *base)
{
    tt_index_free(self_of(base)->unclaimed);
    self_of(base)->unclaimed = tt_index_new("unclaimed function tasks", UNCLAIMED_MAX);
}

static void http_free(struct tt_controller *base)
{
    tt_index_free(self_of(base)->unclaimed);
    tt_free(self_of(base));
}

static const struct tt_controller declaration = {
    .name = "http-task",
    .is_pausable = true,
    .component = "workflow-controller",
    .resource = {.group = WORKFLOW_GROUP, .plural = "tasks", .predicate = tt_predicate_never},
    .observe = http_observe,
    .reconcile_object = reconcile_http,
    .reconciles_deleting = true, /* the finalizer is added together with the request */
    .reset = http_reset,
    .free = http_free,
};

struct tt_controller *tt_http_controller_new(void)
{
    struct http_controller *self = TT_NEW(struct http_controller);
    tt_controller_init(&self->base, &declaration);
    http_reset(&self->base);
    return &self->base;
}
