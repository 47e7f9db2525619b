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

enum { REFRESH_MS = 60000, RETRY_MS = 10000, TIMEOUT_MS = 300000 };
#define GROUP     "infra.tutti.dev"
#define FINALIZER "infra.tutti.dev/s3bucket"
#define RUN       "run"
#define OWNED     "status.owned"
#define ENDPOINT  "status.endpoint"

struct bucket_pass {
    struct tt_pass *pass; /* borrowed */
    struct tt_view view;
    struct tt_object object; /* mutable copy */
    struct tt_effect_row run;
    struct bucket_state state;
    struct tt_drift drift;
};

static bool set_owned(struct bucket_pass *rec)
{
    yyjson_mut_doc *doc = rec->object.doc;
    return tt_json_set(doc, rec->object.root, OWNED, yyjson_mut_bool(doc, rec->state.is_owned));
}

/* ---- observed state ---- */

static struct tt_str state_of(const struct bucket_pass *rec)
{
    return tt_json_get_str(rec->run.result, "state");
}

static bool is_gone(const struct bucket_pass *rec)
{
    return tt_str_eq_c(state_of(rec), "gone");
}

static yyjson_val *differs_of(const struct bucket_pass *rec)
{
    return yyjson_obj_get(rec->run.result, "differs");
}

/* Returns the milliseconds until the last result is stale, or 0 if it is stale already. */
static uint64_t left_ms(const struct bucket_pass *rec)
{
    uint64_t now = rec->pass->now_ms;
    uint64_t keep_ms =
        rec->run.code == TT_OK ? REFRESH_MS : tt_effect_backoff_ms(&rec->run, RETRY_MS);
    uint64_t age_ms = now >= rec->run.ended_ms ? now - rec->run.ended_ms : keep_ms;
    return rec->run.state == TT_EFFECT_DONE && age_ms < keep_ms ? keep_ms - age_ms : 0;
}

static void read_state(struct bucket_pass *rec)
{
    yyjson_val *request = rec->run.request;
    bool is_delete = tt_str_starts(tt_json_get_str(request, "do"), TT_STR("delete"));
    bool is_of_spec = tt_json_get_i64(request, "input.generation", -1) ==
                      tt_view_i64(&rec->view, "metadata.generation", 0);
    bool is_done = rec->run.state == TT_EFFECT_DONE && rec->run.code == TT_OK;
    rec->state = (struct bucket_state){
        .is_deleting = tt_view_is_deleting(&rec->view),
        .is_retained = !tt_str_eq_c(tt_view_str(&rec->view, "spec.deletionPolicy"), "Delete"),
        .is_owned = yyjson_is_true(tt_json_get(rec->view.root, OWNED)) ||
                    (is_done && tt_str_eq_c(state_of(rec), "kept")),
        .last = rec->run.state == TT_EFFECT_NONE ? BUCKET_RUN_NONE
                : is_delete                      ? BUCKET_RUN_DELETE
                                                 : BUCKET_RUN_APPLY,
        .has_succeeded = is_done,
        .is_recent = left_ms(rec) > 0 && (is_delete || is_of_spec),
        .is_absent = tt_str_eq_c(state_of(rec), "absent"),
        .is_applied = tt_drift_is_applied(rec->pass, &rec->view, NULL),
        .is_drifted = is_done && (is_gone(rec) || yyjson_arr_size(differs_of(rec)) > 0),
        .drift = tt_drift_policy_of(rec->view.root)};
}

/* ---- actions ---- */

/* Returns the endpoint at which the bucket was last found, or "". */
static struct tt_str endpoint_of(const struct bucket_pass *rec)
{
    struct tt_str found = tt_json_get_str(rec->run.result, "endpoint");
    return found.len > 0 && tt_str_eq_c(state_of(rec), "kept") ? found
                                                               : tt_view_str(&rec->view, ENDPOINT);
}

static bool set_endpoint(struct bucket_pass *rec)
{
    struct tt_str endpoint = endpoint_of(rec);
    return endpoint.len == 0 ||
           tt_json_set_str(rec->object.doc, rec->object.root, ENDPOINT, endpoint);
}

static int run(struct bucket_pass *rec, const char *what, struct tt_err *err)
{
    yyjson_val *spec = yyjson_obj_get(rec->view.root, "spec");
    yyjson_mut_doc *doc = rec->object.doc;
    yyjson_mut_val *request = TT_JSON_BUILD(
        doc,
        "{do: %, region: %, secret: {namespace: %, name: %},"
        " input: {uid: %, generation: %, owned: %?, endpoint: %?, spec: %}}",
        TT_IN(what), TT_IN(yyjson_obj_get(spec, "region")), TT_IN(rec->view.ref.ns),
        TT_IN(tt_json_get(spec, "credentialsSecretRef.name")), TT_IN(tt_view_uid(&rec->view)),
        TT_IN(tt_view_i64(&rec->view, "metadata.generation", 0)), TT_IN(rec->state.is_owned),
        TT_IN(endpoint_of(rec)), TT_IN(spec));
    if (request == NULL || !set_owned(rec) || !set_endpoint(rec)) {
        return TT_TOO_LARGE(err, "the bucket status");
    }
    const struct tt_effect effect = {
        .name = RUN, .class = "aws", .request = request, .timeout_ms = TIMEOUT_MS};
    int r = tt_effect_begin(rec->pass, &rec->view, &effect, err);
    return r == TT_OK ? tt_pass_update_status(rec->pass, &rec->view, &rec->object, err) : r;
}

/* Records Events for what the run created or repaired. status.changedTime prevents duplicates. */
static bool report_changes(struct bucket_pass *rec)
{
    yyjson_val *repaired = yyjson_obj_get(rec->run.result, "mended"), *aspect;
    bool is_created = yyjson_is_true(yyjson_obj_get(rec->run.result, "created"));
    size_t i, count;
    char text[TT_TIME_TEXT_SIZE];
    struct tt_str when = tt_str(text, tt_time_format(rec->run.ended_ms, text));
    if ((!is_created && yyjson_arr_size(repaired) == 0) ||
        tt_str_eq(when, tt_view_str(&rec->view, "status.changedTime"))) {
        return true;
    }
    if (is_created) {
        tt_pass_event(rec->pass, &rec->view, TT_EVENT_NORMAL, "Created", "created an empty bucket");
    }
    yyjson_arr_foreach(repaired, i, count, aspect)
    {
        tt_pass_event(rec->pass, &rec->view, TT_EVENT_NORMAL, "Updated",
                      "updated the bucket's %.*s", TT_STR_ARG(tt_json_str_of(aspect)));
    }
    return tt_json_set_str(rec->object.doc, rec->object.root, "status.changedTime", when);
}

static bool write_drift(struct bucket_pass *rec)
{
    size_t i, count;
    yyjson_val *aspect;
    bool ok = true;
    rec->drift = (struct tt_drift){.doc = rec->object.doc};
    if (rec->state.is_drifted && is_gone(rec)) {
        ok = tt_drift_add(&rec->drift, TT_STR("bucket"), tt_view_str(&rec->view, "spec.bucket"),
                          TT_STR(""));
    }
    yyjson_arr_foreach(rec->state.is_drifted ? differs_of(rec) : NULL, i, count, aspect)
    {
        ok = ok && tt_drift_add(&rec->drift, tt_json_str_of(aspect), TT_STR(""), TT_STR(""));
    }
    if (rec->state.has_succeeded && !rec->state.is_drifted && tt_str_eq_c(state_of(rec), "kept")) {
        ok = ok && tt_drift_set_applied(rec->pass, &rec->view, &rec->object, NULL);
    }
    return ok && (!rec->state.has_succeeded ||
                  tt_drift_write(rec->pass, &rec->view, &rec->object, &rec->drift));
}

static struct tt_condition drift_condition(const struct bucket_pass *rec)
{
    bool is_ignored = rec->state.drift == TT_DRIFT_IGNORE;
    struct tt_str what = is_gone(rec)
                             ? TT_STR("the bucket was deleted externally")
                             : TT_STR("the bucket was changed externally; see status.drift");
    return (struct tt_condition){"Ready", is_ignored && !is_gone(rec) ? "True" : "False",
                                 !is_ignored    ? "Drifted"
                                 : is_gone(rec) ? "NotFound"
                                                : "Synced",
                                 what};
}

static struct tt_condition condition_of(const struct bucket_pass *rec)
{
    if (!rec->state.has_succeeded) {
        return (struct tt_condition){"Ready", "False",
                                     rec->state.is_deleting ? "DeleteFailed" : "SyncFailed",
                                     rec->run.message};
    }
    if (tt_str_eq_c(state_of(rec), "foreign") && rec->state.is_owned) {
        return (struct tt_condition){"Ready", "False", "NameConflict",
                                     TT_STR("another S3Bucket has adopted the bucket; to adopt it "
                                            "again, recreate this object with adopt: true")};
    }
    if (tt_str_eq_c(state_of(rec), "foreign")) {
        return (struct tt_condition){"Ready", "False", "NameConflict",
                                     TT_STR("a bucket with this name exists and is not owned by "
                                            "this object; set adopt: true to adopt it")};
    }
    if (rec->state.is_drifted) {
        return drift_condition(rec);
    }
    return (struct tt_condition){"Ready", "True", "Synced", TT_STR("the bucket is in sync")};
}

static int write_status(struct bucket_pass *rec, struct tt_err *err)
{
    yyjson_mut_doc *doc = rec->object.doc;
    int64_t generation = tt_view_i64(&rec->view, "metadata.generation", 0);
    const struct tt_condition ready = condition_of(rec);
    bool ok = report_changes(rec) && write_drift(rec) && set_owned(rec) && set_endpoint(rec) &&
              tt_pass_set_condition(rec->pass, &rec->view, &rec->object, &ready) &&
              tt_json_set(doc, rec->object.root, "status.observedGeneration",
                          yyjson_mut_sint(doc, generation));
    tt_pass_requeue_after(rec->pass, left_ms(rec));
    return ok ? tt_pass_update_status(rec->pass, &rec->view, &rec->object, err)
              : TT_TOO_LARGE(err, "the bucket status");
}

static int finalize(struct bucket_pass *rec, struct tt_err *err)
{
    int r = tt_pass_remove_finalizer(rec->pass, &rec->view, &rec->object, FINALIZER, err);
    return r == TT_OK ? tt_effect_remove(rec->pass, &rec->view, RUN, err) : r;
}

/* Repairs the bucket if a repair slot is free. */
static int repair(struct bucket_pass *rec, struct tt_err *err)
{
    bool is_due = false;
    int r = tt_drift_acquire_slot(rec->pass, &rec->view, &rec->object, drift_condition(rec).message,
                                  &is_due, err);
    if (r != TT_OK || !is_due) {
        return r == TT_OK ? write_status(rec, err) : r;
    }
    return write_drift(rec) ? run(rec, "apply bucket", err)
                            : TT_TOO_LARGE(err, "the bucket status");
}

static int sync_bucket(struct bucket_pass *rec, struct tt_err *err)
{
    if (rec->run.state == TT_EFFECT_OPEN) {
        return TT_OK; /* its completion enqueues this key */
    }
    read_state(rec);
    switch (bucket_decide(&rec->state)) {
    case BUCKET_CLAIM:
        rec->state.is_owned = true;
        return run(rec, "apply bucket", err);
    case BUCKET_APPLY:
        return tt_drift_invalidate_applied(&rec->object) ? run(rec, "apply bucket", err)
                                                         : TT_TOO_LARGE(err, "the bucket status");
    case BUCKET_REFRESH:
        return run(rec, "look bucket", err);
    case BUCKET_REPAIR:
        return repair(rec, err);
    case BUCKET_DELETE:
        return run(rec, "delete bucket", err);
    case BUCKET_FINALIZE:
        return finalize(rec, err);
    case BUCKET_REPORT:
        break;
    }
    return write_status(rec, err);
}

static int reconcile_bucket(struct tt_controller *self, struct tt_pass *pass,
                            const struct tt_view *view, struct tt_err *err)
{
    struct bucket_pass rec = {.pass = pass, .view = *view};
    (void)self; /* the controller has no state */
    int r = tt_pass_edit(pass, &rec.view, &rec.object, err);
    if (r == TT_OK) {
        r = tt_effect_get(pass, &rec.view, RUN, &rec.run, err);
    }
    return r == TT_OK ? sync_bucket(&rec, err) : r;
}

static const struct tt_controller declaration = {
    .name = "s3bucket",
    .is_pausable = true,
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
