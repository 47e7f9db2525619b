/* The S3Bucket controller manages a bucket through effects of class "aws" and reports the results.
 *
 *   apply ──not found──▶ set status.owned, apply again to create it ──▶ refresh every minute
 *     └──not owned──▶ report it and leave the bucket unchanged
 *
 * AWS errors appear in the Ready condition and are retried with backoff, starting at RETRY_MS. */
#include "lib/json/build.h"
#include "reconciler/engine/condition.h"
#include "reconciler/engine/effects/effect.h"
#include "reconciler/infrastructure/bucket_decide.h"
#include "reconciler/infrastructure/infrastructure.h"

enum { LOOK_AGAIN_MS = 60000, RETRY_MS = 10000, TIMEOUT_MS = 300000 };
#define GROUP     "infra.tutti.dev"
#define FINALIZER "infra.tutti.dev/s3bucket"
#define RUN       "run"
#define OWNED     "status.owned"

struct bucket_plan {
    struct tt_pass *pass;       /* borrowed */
    struct tt_view view;
    struct tt_object object;    /* mutable copy */
    struct tt_effect_row run;
    struct bucket_situation is;
    struct tt_drift drift;
};

static bool note_owned(struct bucket_plan *plan)
{
    yyjson_mut_doc *doc = plan->object.doc;
    return tt_json_set(doc, plan->object.root, OWNED, yyjson_mut_bool(doc, plan->is.is_owned));
}

/* ---- observed state ---- */

static struct tt_str state_of(const struct bucket_plan *plan)
{
    return tt_json_get_str(plan->run.result, "state");
}

static bool is_gone(const struct bucket_plan *plan)
{
    return tt_str_eq_c(state_of(plan), "gone");
}

static yyjson_val *differs_of(const struct bucket_plan *plan)
{
    return yyjson_obj_get(plan->run.result, "differs");
}

/* Returns the milliseconds until the last result is stale, or 0 if it is stale already. */
static uint64_t left_ms(const struct bucket_plan *plan)
{
    uint64_t now = plan->pass->now_ms;
    uint64_t keep_ms =
        plan->run.code == TT_OK ? LOOK_AGAIN_MS : tt_effect_pause_ms(&plan->run, RETRY_MS);
    uint64_t age_ms = now >= plan->run.ended_ms ? now - plan->run.ended_ms : keep_ms;
    return plan->run.state == TT_EFFECT_DONE && age_ms < keep_ms ? keep_ms - age_ms : 0;
}

static void judge(struct bucket_plan *plan)
{
    yyjson_val *request = plan->run.request;
    bool is_delete = tt_str_starts(tt_json_get_str(request, "do"), TT_STR("delete"));
    bool is_of_spec = tt_json_get_i64(request, "input.generation", -1) ==
                      tt_view_i64(&plan->view, "metadata.generation", 0);
    bool is_done = plan->run.state == TT_EFFECT_DONE && plan->run.code == TT_OK;
    plan->is = (struct bucket_situation){
        .is_going = tt_view_is_deleting(&plan->view),
        .is_retained = !tt_str_eq_c(tt_view_str(&plan->view, "spec.deletionPolicy"), "Delete"),
        .is_owned = yyjson_is_true(tt_json_get(plan->view.root, OWNED)) ||
                    (is_done && tt_str_eq_c(state_of(plan), "kept")),
        .last = plan->run.state == TT_EFFECT_NONE ? BUCKET_RUN_NONE
                : is_delete                       ? BUCKET_RUN_DELETE
                                                  : BUCKET_RUN_APPLY,
        .has_succeeded = is_done,
        .is_recent = left_ms(plan) > 0 && (is_delete || is_of_spec),
        .is_absent = tt_str_eq_c(state_of(plan), "absent"),
        .is_applied = tt_drift_is_applied(plan->pass, &plan->view, NULL),
        .is_drifted = is_done && (is_gone(plan) || yyjson_arr_size(differs_of(plan)) > 0),
        .drift = tt_drift_policy_of(plan->view.root)};
}

/* ---- actions ---- */

static int run(struct bucket_plan *plan, const char *what, struct tt_err *err)
{
    yyjson_val *spec = yyjson_obj_get(plan->view.root, "spec");
    yyjson_mut_doc *doc = plan->object.doc;
    yyjson_mut_val *request = TT_JSON_BUILD(
        doc,
        "{do: %, region: %, secret: {namespace: %, name: %},"
        " input: {uid: %, generation: %, owned: %?, spec: %}}",
        TT_IN(what), TT_IN(yyjson_obj_get(spec, "region")), TT_IN(plan->view.ref.ns),
        TT_IN(tt_json_get(spec, "credentialsSecretRef.name")), TT_IN(tt_view_uid(&plan->view)),
        TT_IN(tt_view_i64(&plan->view, "metadata.generation", 0)), TT_IN(plan->is.is_owned),
        TT_IN(spec));
    if (request == NULL || !note_owned(plan)) {
        return TT_TOO_LARGE(err, "the bucket status");
    }
    const struct tt_effect effect = {
        .name = RUN, .class = "aws", .request = request, .timeout_ms = TIMEOUT_MS};
    int r = tt_effect_begin(plan->pass, &plan->view, &effect, err);
    return r == TT_OK ? tt_pass_update_status(plan->pass, &plan->view, &plan->object, err) : r;
}

/* Records Events for what the run created or repaired. status.changedTime prevents duplicates. */
static bool tell_changes(struct bucket_plan *plan)
{
    yyjson_val *mended = yyjson_obj_get(plan->run.result, "mended"), *aspect;
    bool is_made = yyjson_is_true(yyjson_obj_get(plan->run.result, "created"));
    size_t i, count;
    char text[TT_TIME_TEXT_SIZE];
    struct tt_str when = tt_str(text, tt_time_format(plan->run.ended_ms, text));
    if ((!is_made && yyjson_arr_size(mended) == 0) ||
        tt_str_eq(when, tt_view_str(&plan->view, "status.changedTime"))) {
        return true;
    }
    if (is_made) {
        tt_pass_event(plan->pass, &plan->view, TT_EVENT_NORMAL, "Created", "created an empty bucket");
    }
    yyjson_arr_foreach(mended, i, count, aspect)
    {
        tt_pass_event(plan->pass, &plan->view, TT_EVENT_NORMAL, "Updated", "updated the bucket's %.*s",
                      TT_STR_ARG(tt_json_str_of(aspect)));
    }
    return tt_json_set_str(plan->object.doc, plan->object.root, "status.changedTime", when);
}

static bool tell_drift(struct bucket_plan *plan)
{
    size_t i, count;
    yyjson_val *aspect;
    bool ok = true;
    plan->drift = (struct tt_drift){.doc = plan->object.doc};
    if (plan->is.is_drifted && is_gone(plan)) {
        ok = tt_drift_add(&plan->drift, TT_STR("bucket"), tt_view_str(&plan->view, "spec.bucket"),
                          TT_STR(""));
    }
    yyjson_arr_foreach(plan->is.is_drifted ? differs_of(plan) : NULL, i, count, aspect)
    {
        ok = ok && tt_drift_add(&plan->drift, tt_json_str_of(aspect), TT_STR(""), TT_STR(""));
    }
    if (plan->is.has_succeeded && !plan->is.is_drifted && tt_str_eq_c(state_of(plan), "kept")) {
        ok = ok && tt_drift_note_applied(plan->pass, &plan->view, &plan->object, NULL);
    }
    return ok && (!plan->is.has_succeeded ||
                  tt_drift_write(plan->pass, &plan->view, &plan->object, &plan->drift));
}

static struct tt_condition drifted(const struct bucket_plan *plan)
{
    bool is_ignored = plan->is.drift == TT_DRIFT_IGNORE;
    struct tt_str what = is_gone(plan) ? TT_STR("the bucket was deleted externally")
                                       : TT_STR("the bucket was changed externally; see status.drift");
    return (struct tt_condition){"Ready", is_ignored && !is_gone(plan) ? "True" : "False",
                                 !is_ignored     ? "Drifted"
                                 : is_gone(plan) ? "NotFound"
                                                 : "Synced",
                                 what};
}

static struct tt_condition condition_of(const struct bucket_plan *plan)
{
    if (!plan->is.has_succeeded) {
        return (struct tt_condition){
            "Ready", "False", plan->is.is_going ? "DeleteFailed" : "SyncFailed", plan->run.message};
    }
    if (tt_str_eq_c(state_of(plan), "foreign")) {
        return (struct tt_condition){
            "Ready", "False", "NameConflict",
            TT_STR("a bucket with this name exists and is not owned by this object; set adopt: true to adopt it")};
    }
    if (plan->is.is_drifted) {
        return drifted(plan);
    }
    return (struct tt_condition){"Ready", "True", "Synced",
                                 TT_STR("the bucket is in sync")};
}

static int tell(struct bucket_plan *plan, struct tt_err *err)
{
    yyjson_mut_doc *doc = plan->object.doc;
    int64_t generation = tt_view_i64(&plan->view, "metadata.generation", 0);
    const struct tt_condition ready = condition_of(plan);
    bool ok = tell_changes(plan) && tell_drift(plan) && note_owned(plan) &&
              tt_pass_set_condition(plan->pass, &plan->view, &plan->object, &ready) &&
              tt_json_set(doc, plan->object.root, "status.observedGeneration",
                          yyjson_mut_sint(doc, generation));
    tt_pass_requeue_after(plan->pass, left_ms(plan));
    return ok ? tt_pass_update_status(plan->pass, &plan->view, &plan->object, err)
              : TT_TOO_LARGE(err, "the bucket status");
}

static int let_go(struct bucket_plan *plan, struct tt_err *err)
{
    int r = tt_pass_remove_finalizer(plan->pass, &plan->view, &plan->object, FINALIZER, err);
    return r == TT_OK ? tt_effect_forget(plan->pass, &plan->view, RUN, err) : r;
}

/* Repairs the bucket if a repair slot is free. */
static int mend(struct bucket_plan *plan, struct tt_err *err)
{
    bool is_due = false;
    int r = tt_drift_take_turn(plan->pass, &plan->view, &plan->object, drifted(plan).message,
                               &is_due, err);
    if (r != TT_OK || !is_due) {
        return r == TT_OK ? tell(plan, err) : r;
    }
    return tell_drift(plan) ? run(plan, "apply bucket", err)
                            : TT_TOO_LARGE(err, "the bucket status");
}

static int plan_bucket(struct bucket_plan *plan, struct tt_err *err)
{
    if (plan->run.state == TT_EFFECT_OPEN) {
        return TT_OK; /* its completion enqueues this key */
    }
    judge(plan);
    switch (bucket_decide(&plan->is)) {
    case BUCKET_CLAIM:
        plan->is.is_owned = true;
        return run(plan, "apply bucket", err);
    case BUCKET_APPLY:
        return run(plan, "apply bucket", err);
    case BUCKET_LOOK:
        return run(plan, "look bucket", err);
    case BUCKET_MEND:
        return mend(plan, err);
    case BUCKET_DELETE:
        return run(plan, "delete bucket", err);
    case BUCKET_LET_GO:
        return let_go(plan, err);
    case BUCKET_TELL:
        break;
    }
    return tell(plan, err);
}

static int reconcile_bucket(struct tt_controller *self, struct tt_pass *pass,
                            const struct tt_view *view, struct tt_err *err)
{
    struct bucket_plan plan = {.pass = pass, .view = *view};
    (void)self; /* the controller has no state */
    int r = tt_pass_edit(pass, &plan.view, &plan.object, err);
    if (r == TT_OK) {
        r = tt_effect_get(pass, &plan.view, RUN, &plan.run, err);
    }
    return r == TT_OK ? plan_bucket(&plan, err) : r;
}

static const struct tt_controller declaration = {
    .name = "s3bucket",
    .component = "s3bucket-controller",
    .resource = {.group = GROUP, .plural = "s3buckets"},
    .reconcile_object = reconcile_bucket,
    .finalizer = FINALIZER,
    .finalizer_awaits = {RUN},
};

struct tt_controller *tt_bucket_controller_new(void)
{
    return tt_controller_new(&declaration);
}
