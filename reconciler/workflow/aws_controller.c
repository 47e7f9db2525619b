/* The built-in worker for Tasks that call an AWS service (lib/aws/task.h).
 *
 *   unclaimed → "start" → result
 *                       → .waitForTaskToken: Running until the token is returned
 *                       → .sync: "poll", repeated → result
 *                                the Task is deleted first → "stop"
 *
 * Each step is an effect, whose row holds all state: the result of "start" identifies the job. A
 * finalizer keeps the Task until its effects are removed. The credentials are those of the first
 * AWSAccount in the Task's spec.awsAccounts that exists. Without one, the Task is left to workers
 * and indexed, so that an account that is created later picks it up. */
#include "lib/aws/task.h"
#include "lib/json/build.h"
#include "model/object/storable.h"
#include "reconciler/engine/effects/effect.h"
#include "reconciler/engine/fanout/fanout.h"
#include "reconciler/workflow/aws_task.h"
#include "reconciler/workflow/function.h"
#include "reconciler/workflow/step.h"
#include "reconciler/workflow/workflow.h"

enum {
    CALL_MS_MAX = 60 * 1000,
    INVOKE_MS_MAX = 15 * 60 * 1000, /* Lambda's limit */
    POLL_MS_MIN = 500,
    POLL_MS_MAX = 60 * 1000,
    UNCLAIMED_MAX = 1000000,
};
#define FINALIZER WORKFLOW_GROUP "/aws"

static const char *const effect_names[] = {
    [TT_AWS_START] = "aws-start", [TT_AWS_POLL] = "aws-poll", [TT_AWS_STOP] = "aws-stop"};

struct aws_controller {
    struct tt_controller base;  /* first member */
    struct tt_index *unclaimed; /* namespace to unclaimed tasks */
};

struct aws_pass {
    struct tt_pass *pass;         /* borrowed */
    struct tt_view view;          /* the Task */
    struct tt_object object;      /* mutable copy */
    struct tt_aws_task task;      /* its resource */
    yyjson_val *input;            /* its input */
    struct tt_effect_row rows[3]; /* by enum tt_aws_step */
};

/* ---- the Task ---- */

/* Removes the effects and the finalizer, and writes the Task. */
static int finalize(struct aws_pass *rec, struct tt_err *err)
{
    bool is_removed;
    tt_object_remove_finalizer(&rec->object, TT_STR(FINALIZER), &is_removed);
    for (size_t i = 0; i < 3; i++) {
        int r = tt_effect_remove(rec->pass, &rec->view, effect_names[i], err);
        if (r != TT_OK) {
            return r;
        }
    }
    if (tt_view_is_deleting(&rec->view)) {
        return is_removed ? tt_pass_update(rec->pass, &rec->view, &rec->object, TT_PART_MAIN, err)
                          : TT_OK;
    }
    return tt_pass_replace(rec->pass, &rec->view, &rec->object, err);
}

static yyjson_mut_val *failure(const struct aws_pass *rec, const char *error, struct tt_str cause)
{
    return TT_JSON_BUILD(rec->object.doc, "{error: %, cause: %}", TT_IN(error), TT_IN(cause));
}

/* Ends the Task with `outcome`, which has an output or an error. */
static int complete(struct aws_pass *rec, yyjson_mut_val *outcome, struct tt_err *err)
{
    yyjson_mut_doc *doc = rec->object.doc;
    yyjson_val *submission = tt_json_get(rec->view.root, "status.submission");
    bool has_failed = tt_json_member(outcome, TT_STR("error")) != NULL;
    bool ok = tt_json_put_str(doc, outcome, TT_STR("phase"),
                              has_failed ? TT_STR("Failed") : TT_STR("Succeeded")) &&
              (submission == NULL || tt_json_put(doc, outcome, TT_STR("submission"),
                                                 yyjson_val_mut_copy(doc, submission))) &&
              tt_json_set(doc, rec->object.root, "status", outcome);
    return ok ? finalize(rec, err) : TT_TOO_LARGE(err, "the task status");
}

/* Converts the finished effect of `step` to an outcome (tt_aws_task_outcome). */
static yyjson_mut_val *outcome_of(const struct aws_pass *rec, enum tt_aws_step step)
{
    const struct tt_effect_row *row = &rec->rows[step];
    const char *error = row->code == TT_EFORBIDDEN  ? "States.Permissions"
                        : row->code == TT_ETOOLARGE ? "States.DataLimitExceeded"
                        : row->code == TT_EINVALID  ? "States.Runtime"
                                                    : NULL;
    if (error != NULL || (row->result == NULL && step == TT_AWS_START)) {
        return failure(rec, error != NULL ? error : "States.TaskFailed", row->message);
    }
    yyjson_mut_val *outcome =
        tt_aws_task_outcome(rec->object.doc, &rec->task, step, rec->input, row->result);
    return outcome == NULL || tt_value_is_storable(outcome, 1)
               ? outcome
               : failure(rec, "States.Runtime", TT_STR("the response " TT_NOT_STORABLE));
}

/* ---- calls ---- */

/* Reports whether the call runs a function or a model, and so may take minutes. */
static bool is_slow(const struct aws_pass *rec)
{
    return tt_str_eq_nocase(tt_str_head(rec->task.operation, 6), TT_STR("invoke")) ||
           tt_str_eq_c(rec->task.service, "bedrockruntime") ||
           tt_str_eq_nocase(rec->task.operation, TT_STR("startSyncExecution"));
}

static int begin(struct aws_pass *rec, enum tt_aws_step step, const struct tt_view *account,
                 struct tt_err *err)
{
    yyjson_mut_doc *doc = rec->object.doc;
    const struct tt_effect_row *start = &rec->rows[TT_AWS_START];
    yyjson_mut_val *call = tt_aws_task_call(doc, &rec->task, step, rec->input, start->result);
    /* A job stays in the region in which it started. */
    struct tt_str region = step == TT_AWS_START ? tt_view_str(account, "spec.region")
                                                : tt_json_get_str(start->request, "region");
    const struct tt_effect effect = {
        .name = effect_names[step],
        .class = is_slow(rec) ? "aws-invoke" : "aws-call",
        .request = TT_JSON_BUILD(
            doc, "{account: %, region: %, secret: {namespace: %, name: %}, roleArn: %?, input: %}",
            TT_IN(account->ref.name), TT_IN(region), TT_IN(rec->view.ref.ns),
            TT_IN(tt_view_str(account, "spec.credentialsSecretRef.name")),
            TT_IN(tt_view_str(&rec->view, "spec.roleArn")), TT_IN(call)),
        .timeout_ms = is_slow(rec) ? INVOKE_MS_MAX : CALL_MS_MAX,
        .token = tt_view_uid(&rec->view)};
    return effect.request != NULL ? tt_effect_begin(rec->pass, &rec->view, &effect, err)
                                  : TT_TOO_LARGE(err, "the request");
}

/* Reports whether a Function serves the task, which takes precedence (http_controller.c). */
static bool has_function(const struct aws_pass *rec)
{
    const struct function_task function = function_task_of(&rec->view);
    struct tt_view found;
    return function_find_endpoint(rec->pass, rec->view.ref.ns, &function, &found, NULL) != TT_OK ||
           found.item != NULL;
}

static int claim(struct aws_pass *rec, struct tt_err *err)
{
    struct tt_view account;
    struct tt_err why;
    int r = aws_task_account(rec->pass, &rec->view, &account, err);
    if (r != TT_OK || account.item == NULL || has_function(rec) ||
        !tt_aws_task_is_known(&rec->task)) {
        return r;
    }
    tt_err_init(&why);
    r = begin(rec, TT_AWS_START, &account, &why);
    if (r == TT_ETOOLARGE) {
        return complete(
            rec,
            failure(rec, "States.DataLimitExceeded", TT_STR("the request exceeds the size limit")),
            err);
    }
    if (r != TT_OK) {
        return TT_FAIL(err, r, "%s", tt_err_cause(&why));
    }
    return tt_object_add_finalizer(&rec->object, TT_STR(FINALIZER)) &&
                   tt_json_set_str(rec->object.doc, rec->object.root, "status.phase",
                                   TT_STR("Running"))
               ? tt_pass_replace(rec->pass, &rec->view, &rec->object, err)
               : TT_TOO_LARGE(err, "the task status");
}

/* ---- jobs ---- */

/* Finds the account with which the job was started. */
static int job_account(const struct aws_pass *rec, struct tt_view *ret_account, struct tt_err *err)
{
    return aws_find_account(rec->pass, rec->view.ref.ns,
                            tt_json_get_str(rec->rows[TT_AWS_START].request, "account"),
                            ret_account, err);
}

/* Returns the time until the next poll. The interval is a quarter of the job's age. */
static uint64_t poll_delay_ms(const struct aws_pass *rec)
{
    uint64_t now_ms = rec->pass->now_ms, start_ms = rec->rows[TT_AWS_START].ended_ms;
    uint64_t last_ms = rec->rows[TT_AWS_POLL].ended_ms;
    last_ms = last_ms > 0 ? last_ms : start_ms;
    uint64_t interval_ms = last_ms > start_ms ? (last_ms - start_ms) / 4 : 0;
    interval_ms = interval_ms < POLL_MS_MIN   ? POLL_MS_MIN
                  : interval_ms > POLL_MS_MAX ? POLL_MS_MAX
                                              : interval_ms;
    return last_ms <= now_ms && now_ms < last_ms + interval_ms ? last_ms + interval_ms - now_ms : 0;
}

static int follow_job(struct aws_pass *rec, struct tt_err *err)
{
    struct tt_view account;
    enum tt_effect_state state = rec->rows[TT_AWS_POLL].state;
    if (state == TT_EFFECT_OPEN) {
        return TT_OK;
    }
    yyjson_mut_val *outcome = state == TT_EFFECT_DONE ? outcome_of(rec, TT_AWS_POLL) : NULL;
    if (yyjson_mut_obj_size(outcome) > 0) {
        return complete(rec, outcome, err);
    }
    if (poll_delay_ms(rec) > 0) {
        tt_pass_requeue_after(rec->pass, poll_delay_ms(rec));
        return TT_OK;
    }
    int r = job_account(rec, &account, err);
    if (r != TT_OK) {
        return r;
    }
    return account.item != NULL
               ? begin(rec, TT_AWS_POLL, &account, err)
               : complete(rec,
                          failure(rec, "States.Permissions",
                                  TT_STR("the AWSAccount was deleted while the job was running")),
                          err);
}

/* Makes one attempt to stop the job of a Task that nothing waits for any more. */
static int abandon(struct aws_pass *rec, struct tt_err *err)
{
    const struct tt_effect_row *start = &rec->rows[TT_AWS_START], *stop = &rec->rows[TT_AWS_STOP];
    struct tt_view account;
    if (!rec->task.is_sync || rec->task.action->stop == NULL) {
        return finalize(rec, err);
    }
    if (start->state == TT_EFFECT_OPEN || stop->state == TT_EFFECT_OPEN) {
        return TT_OK; /* its completion enqueues this key */
    }
    if (stop->state == TT_EFFECT_DONE || yyjson_obj_get(start->result, "output") == NULL) {
        if (stop->state == TT_EFFECT_DONE && yyjson_obj_get(stop->result, "output") == NULL) {
            tt_pass_event(rec->pass, &rec->view, TT_EVENT_WARNING, "JobNotStopped",
                          "%s failed, so the job may still be running: %.*s",
                          rec->task.action->stop,
                          TT_STR_ARG(tt_utf8_head(tt_json_get_str(stop->result, "message"), 512)));
        }
        return finalize(rec, err);
    }
    int r = job_account(rec, &account, err);
    if (r != TT_OK) {
        return r;
    }
    return account.item != NULL ? begin(rec, TT_AWS_STOP, &account, err) : finalize(rec, err);
}

/* Continues after the first call has returned. */
static int started(struct aws_pass *rec, struct tt_err *err)
{
    if (tt_json_get(rec->view.root, "status.submission") != NULL && rec->task.is_sync) {
        return follow_job(rec, err);
    }
    yyjson_mut_val *outcome = outcome_of(rec, TT_AWS_START);
    yyjson_mut_val *output = tt_json_member(outcome, TT_STR("output"));
    if (output == NULL || !(rec->task.is_sync || rec->task.is_callback)) {
        return complete(rec, outcome, err);
    }
    if (!tt_json_set(rec->object.doc, rec->object.root, "status.submission",
                     tt_json_copy(rec->object.doc, output))) {
        return TT_TOO_LARGE(err, "the task status");
    }
    return rec->task.is_callback ? finalize(rec, err)
                                 : tt_pass_replace(rec->pass, &rec->view, &rec->object, err);
}

static int reconcile_aws(struct tt_controller *self, struct tt_pass *pass,
                         const struct tt_view *view, struct tt_err *err)
{
    struct aws_pass rec = {.pass = pass, .view = *view};
    struct tt_str phase = tt_view_str(view, "status.phase");
    (void)self; /* its index only selects the Tasks to enqueue */
    if (!tt_aws_task_parse(tt_view_str(view, "spec.resource"), &rec.task)) {
        return TT_OK;
    }
    rec.input = tt_json_get(view->root, "spec.input");
    int r = tt_pass_edit(pass, view, &rec.object, err);
    for (size_t i = 0; r == TT_OK && i < 3; i++) {
        r = tt_effect_get(pass, view, effect_names[i], &rec.rows[i], err);
    }
    if (r != TT_OK) {
        return r;
    }
    enum tt_effect_state state = rec.rows[TT_AWS_START].state;
    if (tt_view_is_deleting(view)) {
        return abandon(&rec, err);
    }
    if (state == TT_EFFECT_NONE) {
        return phase.len == 0 ? claim(&rec, err) : TT_OK;
    }
    if (!tt_str_eq_c(phase, "Running")) {
        return finalize(&rec, err); /* completed through its task token meanwhile */
    }
    return state == TT_EFFECT_DONE ? started(&rec, err) : TT_OK;
}

/* ---- observing ---- */

static struct aws_controller *self_of(struct tt_controller *base)
{
    return TT_CONTAINER_OF(base, struct aws_controller, base);
}

static void enqueue_task(void *ctx, struct tt_str task)
{
    struct tt_object_ref ref;
    if (tt_key_parse(task, &ref)) {
        tt_observe_object(ctx, ref.ns, ref.name);
    }
}

/* Indexes and enqueues a Task that may use an account, which a text search detects cheaply. */
static void observe_task(const struct aws_controller *self, const struct tt_change *change,
                         struct tt_observer *observer)
{
    const struct tt_item *item = change->item != NULL ? change->item : change->prev;
    struct tt_view task;
    if (!tt_observe_contains(observer, item, "\"awsAccounts\"") ||
        !tt_observe_view(observer, item, &task)) {
        return;
    }
    bool is_unclaimed = change->item != NULL && tt_view_str(&task, "status.phase").len == 0;
    (is_unclaimed ? tt_index_add : tt_index_remove)(self->unclaimed, task.ref.ns, item->key);
    if (is_unclaimed || (change->item != NULL && tt_view_has_finalizer(&task, FINALIZER))) {
        tt_observe_object(observer, task.ref.ns, task.ref.name);
    }
}

static void aws_observe(struct tt_controller *base, const struct tt_change *change,
                        const struct tt_object_ref *ref, struct tt_observer *observer)
{
    if (!tt_str_eq_c(ref->group, WORKFLOW_GROUP)) {
        return;
    }
    if (tt_str_eq_c(ref->resource, "tasks")) {
        observe_task(self_of(base), change, observer);
    } else if (tt_str_eq_c(ref->resource, change->item != NULL ? "awsaccounts" : "functions")) {
        tt_observe_each(observer, self_of(base)->unclaimed, ref->ns, enqueue_task, 0);
    }
}

static void aws_reset(struct tt_controller *base)
{
    tt_index_free(self_of(base)->unclaimed);
    self_of(base)->unclaimed = tt_index_new("unclaimed AWS tasks", UNCLAIMED_MAX);
}

static void aws_free(struct tt_controller *base)
{
    tt_index_free(self_of(base)->unclaimed);
    tt_free(self_of(base));
}

static const struct tt_controller declaration = {
    .name = "aws-task",
    .is_pausable = true,
    .component = "workflow-controller",
    .resource = {.group = WORKFLOW_GROUP, .plural = "tasks", .predicate = tt_predicate_never},
    .observe = aws_observe,
    .reconcile_object = reconcile_aws,
    .reconciles_deleting = true, /* the finalizer is added together with the first call */
    .reset = aws_reset,
    .free = aws_free,
};

struct tt_controller *tt_aws_task_controller_new(void)
{
    struct aws_controller *self = TT_NEW(struct aws_controller);
    tt_controller_init(&self->base, &declaration);
    aws_reset(&self->base);
    return &self->base;
}
