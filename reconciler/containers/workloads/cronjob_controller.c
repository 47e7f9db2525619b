/* The CronJob controller creates a Job at each scheduled time and enforces the history limits.
 *
 * Of several missed times, only the most recent is run, subject to concurrencyPolicy. A Job's name
 * is derived from its scheduled time, so there is never more than one Job per time. The schedule
 * uses spec.timeZone, or UTC by default. */
#include "base/clock_filter.h"
#include "base/cron.h"
#include "base/zone.h"
#include "lib/json/build.h"
#include "model/cost/scaling.h"
#include "reconciler/containers/containers.h"
#include "reconciler/containers/pods.h"
#include "reconciler/engine/time/rewind.h"

#define SCHEDULED "batch.kubernetes.io/cronjob-scheduled-timestamp"

enum { JOBS_MAX = 4096, DELETE_MAX = 50, DAY_MS = 86400000, RETRY_MS = 60000, AHEAD_S_MAX = 3600 };

enum job_state { JOB_ACTIVE, JOB_SUCCEEDED, JOB_FAILED };
struct job {
    const struct tt_item *item; /* borrowed from the version */
    struct tt_str name, uid;    /* in the arena */
    enum job_state state;       /* from its conditions */
    bool is_blocked;            /* admission blocks its deletion */
};
struct cronjob_pass {
    struct tt_pass *pass; /* borrowed */
    struct tt_view cron;  /* the CronJob */
    yyjson_val *spec;
    struct job *jobs; /* owned Jobs, in the arena */
    size_t job_count;
    uint64_t success_ms; /* time of the latest success */
    int64_t scheduled;   /* latest scheduled time that has a Job; seconds */
    bool is_replacing;   /* the running Jobs are being deleted */
    bool is_written;     /* the pass has written the CronJob */
};

/* ---- owned Jobs ---- */

static struct tt_str copy_str(const struct cronjob_pass *rec, struct tt_str text)
{
    const char *copy = tt_arena_strndup(rec->pass->arena, text.len > 0 ? text.ptr : "", text.len);
    return copy != NULL ? tt_str(copy, text.len) : TT_STR("");
}

static int collect_job(void *ctx, const struct tt_view *view, struct tt_err *err)
{
    struct cronjob_pass *rec = ctx;
    struct tt_str kind, name, uid;
    uint64_t at = 0;
    (void)err; /* cannot fail */
    if (!tt_view_controller(view, &kind, &name, &uid) || !tt_str_eq(uid, tt_view_uid(&rec->cron)) ||
        tt_view_is_deleting(view)) {
        return TT_OK;
    }
    if (rec->job_count == JOBS_MAX) {
        return TT_OK; /* handled after others are deleted */
    }
    struct job *job = &rec->jobs[rec->job_count++];
    *job = (struct job){.item = view->item,
                        .name = copy_str(rec, view->ref.name),
                        .uid = copy_str(rec, tt_view_uid(view)),
                        .state = tt_view_condition_true(view, "Complete", &at)  ? JOB_SUCCEEDED
                                 : tt_view_condition_true(view, "Failed", NULL) ? JOB_FAILED
                                                                                : JOB_ACTIVE};
    if (job->state == JOB_SUCCEEDED && at > rec->success_ms) {
        rec->success_ms = at;
    }
    return TT_OK;
}

static int newest_first(const void *left, const void *right)
{
    const struct job *a = left;
    const struct job *b = right;
    return (a->item->create_revision < b->item->create_revision) -
           (a->item->create_revision > b->item->create_revision);
}

static int delete_job(struct cronjob_pass *rec, struct job *job, struct tt_err *err)
{
    struct tt_view view;
    int r = tt_pass_peek(rec->pass, job->item, &view, err);
    if (r == TT_OK) {
        r = tt_reviewed_delete(rec->pass, &rec->cron, &view, &job->is_blocked, err);
    }
    if (r == TT_OK && tt_pass_has_written(rec->pass, job->item->key)) {
        tt_pass_event(rec->pass, &rec->cron, TT_EVENT_NORMAL, "SuccessfulDelete",
                      "Deleted job %.*s", TT_STR_ARG(job->name));
    }
    return r;
}

/* Deletes the Jobs in `state`, except the newest `left`. */
static int delete_jobs(struct cronjob_pass *rec, enum job_state state, int64_t left,
                       struct tt_err *err)
{
    int r = TT_OK;
    int64_t deleted = 0;
    for (size_t i = 0; r == TT_OK && i < rec->job_count && deleted < DELETE_MAX; i++) {
        if (rec->jobs[i].state == state && left-- <= 0) {
            r = delete_job(rec, &rec->jobs[i], err);
            deleted += !rec->jobs[i].is_blocked;
        }
    }
    return r;
}

/* ---- times ---- */

struct due {
    int64_t time;    /* most recent due time, UTC; INT64_MIN: none */
    int64_t next_ms; /* until the next scheduled time */
    int64_t first;   /* the first scheduled time after the cursor */
};

static int find_due(const struct cronjob_pass *rec, int64_t cursor, struct due *ret,
                    struct tt_err *err)
{
    struct tt_str name = tt_json_get_str(rec->spec, "timeZone");
    struct tt_cron cron;
    struct tt_zone *zone = NULL;
    int64_t now = (int64_t)(rec->pass->now_ms / 1000);
    if (!tt_cron_parse(tt_json_get_str(rec->spec, "schedule"), &cron)) {
        return TT_FAIL(err, TT_EINVALID, "cannot parse the schedule");
    }
    int r = name.len > 0 ? tt_zone_read(name, &zone, err) : TT_OK;
    if (r != TT_OK) {
        return r;
    }
    int64_t last = tt_cron_last_in(&cron, zone, now);
    int64_t next = tt_cron_next_in(&cron, zone, now);
    next = next == INT64_MIN ? now + DAY_MS / 1000 : next;
    int64_t first = cursor >= 0 && cursor < last ? tt_cron_next_in(&cron, zone, cursor) : next;
    tt_zone_free(zone);
    int64_t wait = next > now ? (next - now) * 1000 - (int64_t)(rec->pass->now_ms % 1000) : 1000;
    *ret = (struct due){last, wait < DAY_MS ? wait : DAY_MS, first};
    return TT_OK;
}

static int64_t time_of(const struct tt_view *view, const char *path)
{
    uint64_t ms;
    return tt_time_parse(tt_view_str(view, path), &ms) ? (int64_t)(ms / 1000) : INT64_MIN;
}

/* Returns the last scheduled time, or the creation time if there is none. Only later times are
 * due. */
static int64_t last_scheduled(const struct cronjob_pass *rec)
{
    int64_t scheduled = time_of(&rec->cron, "status.lastScheduleTime");
    return scheduled != INT64_MIN ? scheduled : time_of(&rec->cron, "metadata.creationTimestamp");
}

/* Reports whether a Job must be created for this time. Records an Event if its deadline was
 * missed. */
static bool needs_job(const struct cronjob_pass *rec, int64_t due)
{
    int64_t late_max = tt_json_get_i64(rec->spec, "startingDeadlineSeconds", INT64_MAX);
    int64_t late = (int64_t)(rec->pass->now_ms / 1000) - due;
    /* Times at which the CronJob was stopped are skipped, not missed. */
    int64_t started = time_of(&rec->cron, "status.scaling.lastStartTime");
    bool was_stopped =
        due < started && !tt_time_is_future((uint64_t)started * 1000, rec->pass->now_ms);
    if (due == INT64_MIN || due <= last_scheduled(rec) || was_stopped) {
        return false;
    }
    if (late > late_max) {
        tt_pass_event(rec->pass, &rec->cron, TT_EVENT_WARNING, "MissSchedule",
                      "Missed scheduled time to start a job: %lld s ago", (long long)late);
        return false;
    }
    return true;
}

/* ---- creating a Job ---- */

static char *name_of(const struct cronjob_pass *rec, int64_t due)
{
    return tt_arena_printf(rec->pass->arena, "%.*s-%lld", TT_STR_ARG(rec->cron.ref.name),
                           (long long)(due / 60));
}

static int create_job(struct cronjob_pass *rec, int64_t due, struct tt_err *err)
{
    yyjson_val *template = yyjson_obj_get(rec->spec, "jobTemplate");
    const struct tt_kind *kind = tt_kinds_kind(rec->pass->kinds, TT_STR("batch/v1"), TT_STR("Job"));
    yyjson_mut_doc *doc = tt_json_new(rec->pass->arena);
    yyjson_mut_val *owner =
        owner_reference(doc, &rec->cron, tt_pass_kind(rec->pass, &rec->cron.ref));
    char *name = name_of(rec, due);
    char at[TT_TIME_TEXT_SIZE];
    struct tt_str when = tt_str(at, tt_time_format((uint64_t)due * 1000, at));
    yyjson_mut_val *job = TT_JSON_BUILD(
        doc,
        "{metadata: {name: %, labels: %?, annotations: %?, ownerReferences: [%]},"
        " spec: %}",
        TT_IN(name != NULL ? name : ""), TT_IN(tt_json_get(template, "metadata.labels")),
        TT_IN(tt_json_get(template, "metadata.annotations")), TT_IN(owner),
        TT_IN(yyjson_obj_get(template, "spec")));
    if (name == NULL || job == NULL) {
        return TT_FAIL(err, TT_ETOOLARGE, "create job: memory limit exceeded");
    }
    yyjson_mut_doc_set_root(doc, job);
    if (!put_metadata_entry(doc, "annotations", SCHEDULED, when)) {
        return TT_FAIL(err, TT_ETOOLARGE, "create job: memory limit exceeded");
    }
    int r = tt_pass_create(rec->pass, kind, rec->cron.ref.ns, doc, err);
    if (r == TT_OK) {
        tt_pass_event(rec->pass, &rec->cron, TT_EVENT_NORMAL, "SuccessfulCreate", "Created job %s",
                      name);
        rec->jobs[rec->job_count++] = (struct job){
            .name = tt_str_c(name), .uid = copy_str(rec, tt_json_mut_get_str(job, "metadata.uid"))};
        rec->scheduled = due;
    }
    return r;
}

/* Treats an existing Job with this time's name, such as a manually created one, as the Job of that
 * time. */
static int find_existing(struct cronjob_pass *rec, int64_t due, struct tt_err *err)
{
    char *name = name_of(rec, due);
    const struct tt_object_ref ref = {TT_STR("batch"), TT_STR("jobs"), rec->cron.ref.ns,
                                      tt_str_c(name != NULL ? name : "")};
    struct tt_view job;
    if (name == NULL) {
        return TT_FAIL(err, TT_ETOOLARGE, "create job: memory limit exceeded");
    }
    int r = tt_pass_get(rec->pass, &ref, &job, err);
    if (r == TT_OK && job.item != NULL) {
        rec->scheduled = due;
    }
    return r;
}

/* Reports a rejected create (quota exceeded, invalid template) as an Event and clears the error, so
 * that old Jobs are still deleted, which may free quota. */
static int report_rejection(struct cronjob_pass *rec, struct tt_err *err)
{
    tt_pass_event(rec->pass, &rec->cron, TT_EVENT_WARNING, "FailedCreate", "Error creating job: %s",
                  tt_err_cause(err));
    if (rec->pass->requeue_after_ms > RETRY_MS) {
        rec->pass->requeue_after_ms = RETRY_MS;
    }
    tt_err_init(err);
    return TT_OK;
}

/* Reports whether admission blocks the deletion of a running Job. */
static bool is_replacement_blocked(const struct cronjob_pass *rec)
{
    for (size_t i = 0; i < rec->job_count; i++) {
        if (rec->jobs[i].state == JOB_ACTIVE && rec->jobs[i].is_blocked) {
            return true;
        }
    }
    return false;
}

static int start_job(struct cronjob_pass *rec, int64_t due, struct tt_err *err)
{
    struct tt_str policy = tt_json_get_str(rec->spec, "concurrencyPolicy");
    size_t running = 0;
    int r = find_existing(rec, due, err);
    if (r != TT_OK || rec->scheduled == due) {
        return r;
    }
    for (size_t i = 0; i < rec->job_count; i++) {
        running += rec->jobs[i].state == JOB_ACTIVE;
    }
    if (running > 0 && tt_str_eq_c(policy, "Forbid")) {
        tt_pass_event(rec->pass, &rec->cron, TT_EVENT_NORMAL, "JobAlreadyActive",
                      "Not starting job because prior execution is running and concurrency policy "
                      "is Forbid");
        return TT_OK; /* retried when the running Job ends */
    }
    if (running > 0 && tt_str_eq_c(policy, "Replace")) {
        r = delete_jobs(rec, JOB_ACTIVE, 0, err);
        rec->is_replacing = true;
        if (r != TT_OK || is_replacement_blocked(rec)) {
            return r;
        }
    }
    if (rec->job_count == JOBS_MAX) {
        tt_pass_event(rec->pass, &rec->cron, TT_EVENT_WARNING, "TooManyJobs",
                      "Not starting job because %d jobs already exist", JOBS_MAX);
        return TT_OK;
    }
    r = create_job(rec, due, err);
    bool is_rejected = r == TT_EINVALID || (r == TT_EFORBIDDEN && !rec->pass->ns_is_terminating);
    return is_rejected ? report_rejection(rec, err) : r;
}

/* ---- status ---- */

static bool put_time(struct tt_object *object, const char *path, uint64_t ms)
{
    char text[TT_TIME_TEXT_SIZE];
    return ms == 0 ||
           tt_json_set_str(object->doc, object->root, path, tt_str(text, tt_time_format(ms, text)));
}

static int write_status(struct cronjob_pass *rec, struct tt_err *err)
{
    struct tt_object object;
    int r = tt_pass_edit(rec->pass, &rec->cron, &object, err);
    if (r != TT_OK) {
        return r;
    }
    yyjson_mut_val *active = yyjson_mut_arr(object.doc);
    bool ok = active != NULL;
    for (size_t i = 0; ok && i < rec->job_count; i++) {
        const struct job *job = &rec->jobs[i];
        if (job->state == JOB_ACTIVE &&
            (!rec->is_replacing || job->item == NULL || job->is_blocked)) {
            yyjson_mut_val *entry =
                TT_JSON_BUILD(object.doc, "{apiVersion: %, kind: %, namespace: %, name: %, uid: %}",
                              TT_IN("batch/v1"), TT_IN("Job"), TT_IN(rec->cron.ref.ns),
                              TT_IN(job->name), TT_IN(job->uid));
            ok = entry != NULL && yyjson_mut_arr_append(active, entry);
        }
    }
    if (yyjson_mut_arr_size(active) == 0) {
        (void)tt_json_remove_path(object.root, "status.active"); /* may be absent */
    } else {
        ok = ok && tt_json_set(object.doc, object.root, "status.active", active);
    }
    uint64_t scheduled_ms = rec->scheduled > 0 ? (uint64_t)rec->scheduled * 1000 : 0;
    ok = ok && put_time(&object, "status.lastScheduleTime", scheduled_ms) &&
         put_time(&object, "status.lastSuccessfulTime", rec->success_ms);
    return ok ? tt_pass_update_status(rec->pass, &rec->cron, &object, err)
              : TT_FAIL(err, TT_ETOOLARGE, "write cron job status: memory limit exceeded");
}

/* ---- the pass ---- */

static int sync_cronjob(struct cronjob_pass *rec, struct tt_err *err)
{
    struct due due = {0};
    int r = delete_jobs(rec, JOB_SUCCEEDED,
                        tt_json_get_i64(rec->spec, "successfulJobsHistoryLimit", 3), err);
    if (r == TT_OK) {
        r = delete_jobs(rec, JOB_FAILED, tt_json_get_i64(rec->spec, "failedJobsHistoryLimit", 1),
                        err);
    }
    if (r != TT_OK || yyjson_is_true(yyjson_obj_get(rec->spec, "suspend")) ||
        tt_scaling_is_stopped(rec->cron.root)) {
        return r;
    }
    int64_t cursor = last_scheduled(rec);
    r = find_due(rec, cursor, &due, err);
    if (r != TT_OK) { /* the host may get the time zone file later */
        tt_pass_event(rec->pass, &rec->cron, TT_EVENT_WARNING, "UnknownTimeZone", "%s",
                      tt_err_cause(err));
        tt_err_init(err);
        rec->pass->requeue_after_ms = RETRY_MS;
        return TT_OK;
    }
    rec->pass->requeue_after_ms = (uint64_t)due.next_ms;
    if (cursor > (int64_t)(rec->pass->now_ms / 1000) + AHEAD_S_MAX) {
        rec->scheduled = due.time; /* a clock was ahead, which would block all Jobs until then */
        rec->is_written = tt_pass_save_cursor(rec->pass, &rec->cron, cursor);
        return TT_OK;
    }
    if (due.time <= tt_pass_restored_cursor(rec->pass, &rec->cron, due.first)) {
        rec->scheduled = due.time;
        return TT_OK;
    }
    return needs_job(rec, due.time) ? start_job(rec, due.time, err) : TT_OK;
}

static int reconcile_cron(struct tt_controller *self, struct tt_pass *pass,
                          const struct tt_view *view, struct tt_err *err)
{
    struct cronjob_pass rec = {.pass = pass, .cron = *view};
    rec.spec = yyjson_obj_get(rec.cron.root, "spec");
    rec.jobs = tt_arena_alloc(pass->arena, (JOBS_MAX + 1) * sizeof *rec.jobs);
    if (rec.jobs == NULL) {
        return TT_FAIL(err, TT_ETOOLARGE, "list the cron job's jobs: memory limit exceeded");
    }
    int r = tt_controller_each_owned(self, pass, &rec.cron, collect_job, &rec, err);
    if (r == TT_OK) {
        qsort(rec.jobs, rec.job_count, sizeof *rec.jobs, newest_first);
        r = sync_cronjob(&rec, err);
    }
    return r == TT_OK && !rec.is_written ? write_status(&rec, err) : r;
}

static const struct tt_controller declaration = {
    .name = "cronjob",
    .component = "cronjob-controller",
    .is_pausable = true, /* the old cluster has run the Jobs that were due since the backup */
    .resource = {.group = "batch", .plural = "cronjobs", .kind = "CronJob"},
    .owns = {{.group = "batch", .plural = "jobs", .adopts = true}},
    .reconcile_object = reconcile_cron,
};

struct tt_controller *tt_cronjob_controller_new(void)
{
    return tt_reviewed_controller_new(&declaration);
}
