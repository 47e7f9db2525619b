/* The Job controller runs pods until enough of them have succeeded.
 *
 *   running ──enough succeeded──▶ SuccessCriteriaMet ──no pods left──▶ Complete
 *      │ ──too many failures, deadline──▶ FailureTarget ──no pods left──▶ Failed
 *      └──spec.suspend──▶ Suspended ──resumed──▶ running, with a new start time
 *
 * A finished pod is counted exactly once, because its annotation and the Job's counts commit
 * together. A pod that is deleted before it is counted runs again. An annotation is used instead of
 * a finalizer so that deleting a pod never waits for its Job. */
#include "lib/json/build.h"
#include "model/kinds/site/placed.h"
#include "model/object/selector.h"
#include "reconciler/containers/containers.h"
#include "reconciler/containers/pods.h"
#include "reconciler/containers/workloads/job_policy.h"
#include "reconciler/engine/attempt/attempt.h"
#include "reconciler/engine/pass_expiry.h"
#include "reconciler/engine/time/downtime.h"

#define COUNTED "tutti.dev/counted"
#define TRIES   "batch.kubernetes.io/job-index-failure-count"

enum {
    CHANGES_MAX = 50,           /* pods created or deleted per pass */
    COUNT_MAX = 50,             /* pods counted per pass */
    COUNT_SIZE_MAX = 256 << 10, /* approximate bytes of those; the status must fit too */
    PODS_MAX = 1 << 17,
    FAILURES_MAX = 8, /* more do not lengthen the backoff */
    RETRY_MS = 5000
};

struct job_pass {
    struct tt_pass *pass; /* borrowed */
    struct tt_view job;
    yyjson_val *spec;
    const struct tt_label_selector *selector; /* in the arena */
    bool is_indexed;                          /* completionMode Indexed */
    int64_t completions;                      /* -1: one success suffices once all pods finish */
    const struct tt_item **active;            /* pending and running pods; in the arena */
    size_t active_count, active_cap;
    size_t terminating, ready;           /* terminating and ready pods */
    size_t counted;                      /* pods counted in this pass */
    size_t surplus;                      /* pods deleted because their index is out of range */
    size_t blocked;                      /* further active pods, whose deletion is blocked */
    int64_t succeeded, failed, restarts; /* finished pods, and restarts of active ones */
    struct indexes done, failed_indexes, busy; /* succeeded, failed and active indexes */
    uint32_t *tries;                           /* failures per index; in the arena */
    uint64_t failures[FAILURES_MAX];           /* finish times of the latest failed pods */
    uint64_t success_ms;                       /* finish time of the latest succeeded pod */
    bool owners_changed; /* pods were adopted or released: continue after the commit */
    bool has_more;       /* uncounted pods remain: continue after the commit */
    const char *outcome; /* "Complete" or "Failed"; NULL: still running */
    const char *reason;  /* of the outcome */
    const char *message;
};

/* ---- pods ---- */

static struct tt_str annotation_of(const struct tt_view *pod, const char *name)
{
    return tt_json_str_of(yyjson_obj_get(tt_json_get(pod->root, "metadata.annotations"), name));
}

static int mark_counted(struct job_pass *rec, const struct tt_view *pod, struct tt_err *err)
{
    struct tt_object object;
    int r = tt_pass_edit(rec->pass, pod, &object, err);
    if (r == TT_OK && !put_metadata_entry(object.doc, "annotations", COUNTED, TT_STR("true"))) {
        r = TT_FAIL(err, TT_ETOOLARGE, "annotate pod: memory limit exceeded");
    }
    rec->counted++;
    return r == TT_OK ? tt_pass_update(rec->pass, pod, &object, TT_PART_MAIN, err) : r;
}

static void set_outcome(struct job_pass *rec, const char *outcome, const char *reason,
                        const char *message)
{
    if (rec->outcome == NULL) { /* the first outcome wins */
        rec->outcome = outcome;
        rec->reason = reason;
        rec->message = message;
    }
}

/* Records and returns the number of failures of the pod's index, including this one. Returns 0 if
 * the pod has no valid index. */
static uint32_t record_failure(struct job_pass *rec, const struct tt_view *pod)
{
    uint64_t index;
    uint64_t before = 0;
    if (!tt_str_to_u64(annotation_of(pod, POD_COMPLETION_INDEX), &index) ||
        index >= rec->done.size) {
        return 0;
    }
    (void)tt_str_to_u64(annotation_of(pod, TRIES), &before); /* absent on the first attempt */
    uint32_t tries = (uint32_t)(before < INT32_MAX ? before : INT32_MAX) + 1;
    rec->tries[index] = tries > rec->tries[index] ? tries : rec->tries[index];
    return tries;
}

static int count_finished(struct job_pass *rec, const struct tt_view *pod, bool has_succeeded,
                          struct tt_err *err)
{
    uint64_t index = UINT64_MAX;
    int64_t tries_max = tt_json_get_i64(rec->spec, "backoffLimitPerIndex", INT64_MAX);
    enum job_failure_action verdict =
        has_succeeded ? JOB_COUNT : job_match_failure_policy(rec->spec, pod);
    (void)tt_str_to_u64(annotation_of(pod, POD_COMPLETION_INDEX),
                        &index); /* absent unless the Job is indexed */
    rec->failed += !has_succeeded && verdict != JOB_IGNORE;
    if (has_succeeded) {
        indexes_add(&rec->done, index);
        rec->succeeded = rec->is_indexed ? (int64_t)rec->done.count : rec->succeeded + 1;
    } else if (verdict == JOB_FAIL_INDEX ||
               (verdict == JOB_COUNT && record_failure(rec, pod) > tries_max)) {
        indexes_add(&rec->failed_indexes, index);
    } else if (verdict == JOB_FAIL) {
        set_outcome(rec, "Failed", "PodFailurePolicy",
                    "A pod failure matched a FailJob rule of the pod failure policy");
    }
    return mark_counted(rec, pod, err);
}

/* Records a failure time, keeping the latest FAILURES_MAX. */
static void remember_failure(struct job_pass *rec, uint64_t at)
{
    size_t oldest = 0;
    for (size_t i = 1; i < FAILURES_MAX; i++) {
        oldest = rec->failures[i] < rec->failures[oldest] ? i : oldest;
    }
    rec->failures[oldest] = at > rec->failures[oldest] ? at : rec->failures[oldest];
}

static int visit_finished(struct job_pass *rec, const struct tt_view *pod, struct tt_err *err)
{
    bool has_succeeded = tt_str_eq_c(tt_view_str(pod, "status.phase"), "Succeeded");
    uint64_t at = job_pod_ended_ms(pod, rec->pass->now_ms);
    if (has_succeeded) {
        rec->success_ms = at > rec->success_ms ? at : rec->success_ms;
    } else {
        remember_failure(rec, at);
        (void)record_failure(rec, pod); /* for the replacement pod */
    }
    if (annotation_of(pod, COUNTED).len > 0) {
        return TT_OK;
    }
    if (rec->counted == COUNT_MAX || rec->pass->write_size > COUNT_SIZE_MAX) {
        rec->has_more = true;
        return TT_OK;
    }
    return count_finished(rec, pod, has_succeeded, err);
}

/* Counts container restarts for restartPolicy OnFailure. With Never, only sidecars restart, which
 * is not a Job failure. */
static void count_restarts(struct job_pass *rec, const struct tt_view *pod)
{
    static const char *const lists[] = {"status.initContainerStatuses", "status.containerStatuses"};
    yyjson_val *container;
    size_t i;
    size_t n;
    bool may_restart = tt_str_eq_c(tt_view_str(pod, "spec.restartPolicy"), "OnFailure");
    for (size_t k = 0; may_restart && k < 2; k++) {
        yyjson_arr_foreach(tt_json_get(pod->root, lists[k]), i, n, container)
        {
            rec->restarts += tt_json_get_i64(container, "restartCount", 0);
        }
    }
}

static int visit_active(struct job_pass *rec, const struct tt_view *pod, struct tt_err *err)
{
    uint64_t index;
    if (tt_str_to_u64(annotation_of(pod, POD_COMPLETION_INDEX), &index)) {
        indexes_add(&rec->busy, index);
    }
    count_restarts(rec, pod);
    rec->ready += tt_view_condition_true(pod, "Ready", NULL);
    if (rec->active_count == rec->active_cap) {
        size_t cap = rec->active_cap == 0 ? 32 : 2 * rec->active_cap;
        const struct tt_item **more =
            cap > PODS_MAX ? NULL : tt_arena_alloc(rec->pass->arena, cap * sizeof *more);
        if (more == NULL) {
            return TT_FAIL(err, TT_ETOOLARGE, "more than %zu pods", rec->active_count);
        }
        if (rec->active_count > 0) {
            memcpy(more, rec->active, rec->active_count * sizeof *more);
        }
        rec->active = more;
        rec->active_cap = cap;
    }
    rec->active[rec->active_count++] = pod->item;
    return TT_OK;
}

/* Reports whether the pod's index is out of range after the Job was scaled down. */
static bool is_surplus(const struct job_pass *rec, const struct tt_view *pod)
{
    uint64_t index;
    return rec->is_indexed && rec->surplus < CHANGES_MAX && !tt_pass_is_full(rec->pass) &&
           tt_str_to_u64(annotation_of(pod, POD_COMPLETION_INDEX), &index) &&
           index >= rec->done.size;
}

/* Deletes an active pod and increments *deleted, unless admission blocks the deletion. */
static int delete_pod(struct job_pass *rec, const struct tt_item *pod, size_t *deleted,
                      struct tt_err *err)
{
    bool is_blocked;
    int r = pod_delete(rec->pass, &rec->job, pod, &is_blocked, err);
    rec->blocked += is_blocked;
    rec->terminating += !is_blocked;
    *deleted += !is_blocked;
    return r;
}

static int claim_pod(void *ctx, const struct tt_view *pod, struct tt_err *err)
{
    struct job_pass *rec = ctx;
    struct tt_str kind, name, uid;
    struct tt_str phase = tt_view_str(pod, "status.phase");
    bool owned = tt_view_controller(pod, &kind, &name, &uid);
    bool is_finished = tt_str_eq_c(phase, "Succeeded") || tt_str_eq_c(phase, "Failed");
    bool matches =
        tt_label_selector_imatch(rec->selector, tt_json_get(pod->root, "metadata.labels"));
    if (owned && !tt_str_eq(uid, tt_view_uid(&rec->job))) {
        return TT_OK;
    }
    if (owned != matches && !tt_view_is_deleting(pod) && !tt_pass_is_full(rec->pass)) {
        int r = owned ? release_owned(rec->pass, &rec->job, pod, err)
                      : adopt_orphan(rec->pass, &rec->job, pod, err);
        rec->owners_changed |= tt_pass_has_written(rec->pass, pod->item->key);
        return r;
    }
    if (!matches || !owned) {
        return TT_OK;
    }
    if (is_finished) {
        return visit_finished(rec, pod, err);
    }
    if (tt_view_is_deleting(pod)) {
        uint64_t index;
        bool keeps_index =
            tt_str_eq_c(tt_json_get_str(rec->spec, "podReplacementPolicy"), "Failed");
        if (keeps_index && tt_str_to_u64(annotation_of(pod, POD_COMPLETION_INDEX), &index)) {
            indexes_add(&rec->busy, index);
        }
        rec->terminating++;
        return TT_OK;
    }
    if (is_surplus(rec, pod)) {
        return delete_pod(rec, pod->item, &rec->surplus, err);
    }
    return visit_active(rec, pod, err);
}

/* ---- outcome ---- */

static void check_failure(struct job_pass *rec)
{
    int64_t most = tt_json_get_i64(rec->spec, "backoffLimit", 6);
    int64_t most_indexes = tt_json_get_i64(rec->spec, "maxFailedIndexes", INT64_MAX);
    int64_t limit_s = tt_json_get_i64(rec->spec, "activeDeadlineSeconds", 0);
    int64_t limit_ms = (limit_s < UINT32_MAX ? limit_s : UINT32_MAX) * 1000; /* 136 years */
    uint64_t start_ms = 0;
    if (rec->failed > most ||
        (rec->restarts > 0 && (most == 0 || rec->failed + rec->restarts >= most))) {
        set_outcome(rec, "Failed", "BackoffLimitExceeded",
                    "Job has reached the specified backoff limit");
    }
    if ((int64_t)rec->failed_indexes.count > most_indexes) {
        set_outcome(rec, "Failed", "MaxFailedIndexesExceeded",
                    "Job has exceeded the specified maximal number of failed indexes");
    }
    if (limit_ms <= 0 || !tt_time_parse(tt_view_str(&rec->job, "status.startTime"), &start_ms)) {
        return;
    }
    uint64_t due_ms = start_ms + (uint64_t)limit_ms;
    /* A pod may have finished in time during downtime, when its agent could not report it. */
    uint64_t active_ms = rec->pass->active_since_ms;
    if (start_ms + 1000 <= active_ms && (rec->active_count > 0 || rec->succeeded > 0)) {
        due_ms =
            tt_u64_max(due_ms, active_ms + tt_u64_min((uint64_t)limit_ms, TT_DOWNTIME_GRACE_MS));
    }
    if (due_ms <= rec->pass->now_ms) {
        set_outcome(rec, "Failed", "DeadlineExceeded",
                    "Job was active longer than specified deadline");
    } else {
        rec->pass->requeue_after_ms = due_ms - rec->pass->now_ms;
    }
}

static void check_success(struct job_pass *rec)
{
    bool is_idle = rec->active_count + rec->blocked + rec->terminating == 0;
    if (rec->is_indexed && job_has_succeeded(rec->spec, &rec->done, rec->pass->arena)) {
        set_outcome(rec, "Complete", "SuccessPolicy", "Matched rules of the success policy");
    } else if (rec->completions < 0 ? rec->succeeded > 0 && is_idle
                                    : rec->succeeded >= rec->completions) {
        set_outcome(rec, "Complete", "CompletionsReached",
                    "Reached expected number of succeeded pods");
    } else if (rec->is_indexed && rec->failed_indexes.count > 0 &&
               (int64_t)(rec->done.count + rec->failed_indexes.count) >= rec->completions) {
        set_outcome(rec, "Failed", "FailedIndexes", "Job has failed indexes");
    }
}

/* Restores an outcome that an earlier pass decided. */
static void restore_outcome(struct job_pass *rec)
{
    static const char *const targets[][2] = {{"FailureTarget", "Failed"},
                                             {"SuccessCriteriaMet", "Complete"}};
    for (size_t i = 0; i < 2; i++) {
        yyjson_val *condition = tt_view_condition(&rec->job, targets[i][0]);
        if (tt_view_condition_true(&rec->job, targets[i][0], NULL)) {
            /* Stored strings are NUL-terminated. */
            const char *reason = yyjson_get_str(yyjson_obj_get(condition, "reason"));
            set_outcome(rec, targets[i][1], reason != NULL ? reason : targets[i][0],
                        yyjson_get_str(yyjson_obj_get(condition, "message")));
        }
    }
}

/* ---- scaling ---- */

/* Returns the number of pods that should be active. */
static int64_t desired_pods(const struct job_pass *rec)
{
    int64_t parallelism = tt_json_get_i64(rec->spec, "parallelism", 1);
    int64_t left = rec->completions - rec->succeeded - (int64_t)rec->failed_indexes.count;
    if (rec->completions < 0) {
        return rec->succeeded > 0 ? (int64_t)rec->active_count : parallelism; /* let them finish */
    }
    return left < parallelism ? left : parallelism;
}

/* Reports whether the Job is backing off after failures, and if so requeues it. */
static bool is_backing_off(struct job_pass *rec)
{
    size_t failures = 0;
    uint64_t newest = 0;
    for (size_t i = 0; i < FAILURES_MAX; i++) {
        failures += rec->failures[i] > rec->success_ms;
        newest = rec->failures[i] > newest ? rec->failures[i] : newest;
    }
    uint64_t due_ms = newest + job_backoff_ms(failures);
    if (failures == 0 || due_ms <= rec->pass->now_ms) {
        return false;
    }
    uint64_t wait_ms = due_ms - rec->pass->now_ms;
    if (rec->pass->requeue_after_ms == 0 || wait_ms < rec->pass->requeue_after_ms) {
        rec->pass->requeue_after_ms = wait_ms;
    }
    return true;
}

/* Sets the completion index in the pod's annotations, labels, hostname and environment. */
static bool set_pod_index(struct job_pass *rec, yyjson_mut_doc *doc, size_t index)
{
    static const char *const lists[] = {"spec.initContainers", "spec.containers"};
    yyjson_mut_val *root = yyjson_mut_doc_get_root(doc);
    char *number = tt_arena_printf(rec->pass->arena, "%zu", index);
    char *tries = tt_arena_printf(rec->pass->arena, "%u", rec->tries[index]);
    char *host =
        tt_arena_printf(rec->pass->arena, "%.*s-%zu", TT_STR_ARG(rec->job.ref.name), index);
    bool ok = number != NULL && host != NULL && tries != NULL &&
              put_metadata_entry(doc, "annotations", TRIES, tt_str_c(tries)) &&
              put_metadata_entry(doc, "annotations", POD_COMPLETION_INDEX, tt_str_c(number)) &&
              put_metadata_entry(doc, "labels", POD_COMPLETION_INDEX, tt_str_c(number)) &&
              tt_json_set_str(doc, root, "spec.hostname", tt_str_c(host));
    for (size_t k = 0; ok && k < 2; k++) {
        yyjson_mut_val *container;
        size_t i;
        size_t n;
        yyjson_mut_arr_foreach(tt_json_mut_get(root, lists[k]), i, n, container)
        {
            yyjson_mut_val *env = yyjson_mut_obj_get(container, "env");
            if (env == NULL) {
                env = yyjson_mut_arr(doc);
                ok = ok && tt_json_put(doc, container, TT_STR("env"), env);
            }
            yyjson_mut_val *variable =
                TT_JSON_BUILD(doc, "{name: %, valueFrom: {fieldRef: {fieldPath: %}}}",
                              TT_IN("JOB_COMPLETION_INDEX"),
                              TT_IN("metadata.annotations['" POD_COMPLETION_INDEX "']"));
            ok = ok && variable != NULL && yyjson_mut_arr_append(env, variable);
        }
    }
    return ok;
}

static int create_pod(struct job_pass *rec, struct tt_err *err)
{
    yyjson_mut_doc *pod = pod_of_template(rec->pass, &rec->job, tt_json_get(rec->spec, "template"));
    char *prefix = tt_arena_printf(rec->pass->arena, "%.*s-", TT_STR_ARG(rec->job.ref.name));
    size_t index = 0;
    while (rec->is_indexed &&
           (indexes_has(&rec->done, index) || indexes_has(&rec->failed_indexes, index) ||
            indexes_has(&rec->busy, index))) {
        index++;
    }
    if (rec->is_indexed) {
        indexes_add(&rec->busy, index);
        enum { GENERATE_NAME_SIZE_MAX = 58 }; /* the API would truncate the index */
        const char *suffix = tt_arena_printf(rec->pass->arena, "%zu-", index);
        prefix = suffix != NULL ? child_name(rec->pass->arena, &rec->job, tt_str_c(suffix),
                                             GENERATE_NAME_SIZE_MAX)
                                : NULL;
    }
    if (pod == NULL || prefix == NULL ||
        !tt_json_set_str(pod, yyjson_mut_doc_get_root(pod), "metadata.generateName",
                         tt_str_c(prefix)) ||
        (rec->is_indexed && !set_pod_index(rec, pod, index))) {
        return TT_FAIL(err, TT_ETOOLARGE, "create pod: memory limit exceeded");
    }
    return pod_create(rec->pass, &rec->job, pod, err);
}

static int create_pods(struct job_pass *rec, int64_t count, struct tt_err *err)
{
    int r = TT_OK;
    if (count <= 0 || is_backing_off(rec)) {
        return TT_OK;
    }
    for (int64_t i = 0; r == TT_OK && i < count; i++) {
        r = i < CHANGES_MAX ? create_pod(rec, err)
                            : TT_FAIL(err, TT_EBUSY, "more pods will be created in the next pass");
        rec->active_count += r == TT_OK;
    }
    /* pod_create has recorded an Event. */
    if (r == TT_EFORBIDDEN && !rec->pass->ns_is_terminating) {
        rec->pass->requeue_after_ms = RETRY_MS;
        tt_err_init(err);
        return TT_OK;
    }
    return r;
}

/* Deletes active pods until `left` remain. */
static int delete_pods(struct job_pass *rec, size_t left, struct tt_err *err)
{
    int r = TT_OK;
    size_t deleted = 0;
    while (r == TT_OK && rec->active_count > left) {
        if (deleted == CHANGES_MAX) {
            return TT_FAIL(err, TT_EBUSY, "more pods will be deleted in the next pass");
        }
        r = delete_pod(rec, rec->active[--rec->active_count], &deleted, err);
    }
    return r;
}

static int scale(struct job_pass *rec, struct tt_err *err)
{
    int64_t desired = desired_pods(rec);
    int64_t current = (int64_t)rec->active_count;
    if (current > desired) {
        return delete_pods(rec, (size_t)desired, err);
    }
    if (tt_str_eq_c(tt_json_get_str(rec->spec, "podReplacementPolicy"), "Failed")) {
        current += (int64_t)rec->terminating; /* replace pods only when fully terminated */
    }
    return create_pods(rec, desired - current - (int64_t)rec->blocked, err);
}

/* ---- status ---- */

static bool set_condition(struct job_pass *rec, struct tt_object *object, const char *type,
                          const char *status, const char *reason, const char *message)
{
    const struct tt_condition condition = {
        .type = type, .status = status, .reason = reason, .message = tt_str_c(message)};
    return tt_pass_set_condition(rec->pass, &rec->job, object, &condition);
}

static bool put_now(struct job_pass *rec, struct tt_object *object, const char *path)
{
    char now[TT_TIME_TEXT_SIZE];
    return tt_json_set_str(object->doc, object->root, path,
                           tt_str(now, tt_time_format(rec->pass->now_ms, now)));
}

static bool put_outcome(struct job_pass *rec, struct tt_object *object)
{
    bool has_succeeded = rec->outcome != NULL && strcmp(rec->outcome, "Complete") == 0;
    if (rec->outcome == NULL) {
        return true;
    }
    const char *target = has_succeeded ? "SuccessCriteriaMet" : "FailureTarget";
    bool is_idle = rec->active_count + rec->blocked + rec->terminating == 0;
    return set_condition(rec, object, target, "True", rec->reason, rec->message) &&
           (!is_idle ||
            set_condition(rec, object, rec->outcome, "True", rec->reason, rec->message)) &&
           (!is_idle || !has_succeeded || put_now(rec, object, "status.completionTime"));
}

/* Updates the Suspended condition and status.startTime, which restarts on resume. */
static bool set_start(struct job_pass *rec, struct tt_object *object)
{
    bool was_suspended = tt_view_condition_true(&rec->job, "Suspended", NULL);
    if (yyjson_is_true(yyjson_obj_get(rec->spec, "suspend"))) {
        (void)tt_json_remove_path(object->root, "status.startTime"); /* may be absent */
        return was_suspended ||
               set_condition(rec, object, "Suspended", "True", "JobSuspended", "Job suspended");
    }
    if (was_suspended &&
        !set_condition(rec, object, "Suspended", "False", "JobResumed", "Job resumed")) {
        return false;
    }
    return (!was_suspended && tt_view_str(&rec->job, "status.startTime").len > 0) ||
           put_now(rec, object, "status.startTime");
}

static bool put_count(struct tt_object *object, const char *name, int64_t count, bool with_zero)
{
    yyjson_mut_val *status = yyjson_mut_obj_get(object->root, "status");
    if (count == 0 && !with_zero) {
        (void)tt_json_remove(status, tt_str_c(name)); /* may be absent */
        return true;
    }
    return tt_json_put_i64(object->doc, status, tt_str_c(name), count);
}

static bool put_indexes(struct tt_object *object, const char *name, const struct indexes *set)
{
    TT_AUTO_BUF struct tt_buf text;
    yyjson_mut_val *status = yyjson_mut_obj_get(object->root, "status");
    tt_buf_init(&text, 1 << 20);
    if (set->count == 0) {
        (void)tt_json_remove(status, tt_str_c(name)); /* may be absent */
        return true;
    }
    indexes_write(set, &text);
    return tt_json_put_str(object->doc, status, tt_str_c(name), tt_buf_view(&text));
}

static int write_status(struct job_pass *rec, struct tt_err *err)
{
    struct tt_object object;
    int r = tt_pass_edit(rec->pass, &rec->job, &object, err);
    if (r != TT_OK) {
        return r;
    }
    bool ok =
        (yyjson_mut_obj_get(object.root, "status") != NULL ||
         tt_json_put(object.doc, object.root, TT_STR("status"), yyjson_mut_obj(object.doc))) &&
        put_count(&object, "active", (int64_t)(rec->active_count + rec->blocked), false) &&
        put_count(&object, "succeeded", rec->succeeded, false) &&
        put_count(&object, "failed", rec->failed, false) &&
        put_count(&object, "ready", (int64_t)rec->ready, true) &&
        put_count(&object, "terminating", (int64_t)rec->terminating, true) &&
        put_indexes(&object, "completedIndexes", &rec->done) &&
        put_indexes(&object, "failedIndexes", &rec->failed_indexes) && set_start(rec, &object) &&
        put_outcome(rec, &object);
    return ok ? tt_pass_update_status(rec->pass, &rec->job, &object, err)
              : TT_FAIL(err, TT_ETOOLARGE, "write job status: memory limit exceeded");
}

/* ---- the pass ---- */

/* Deletes a finished Job after spec.ttlSecondsAfterFinished. The garbage collector deletes its
 * pods. A placed Job stays, because the site agent would create it again. */
static int expire_job(struct job_pass *rec, struct tt_err *err)
{
    uint64_t ended_ms = 0;
    int64_t seconds = tt_json_get_i64(rec->spec, "ttlSecondsAfterFinished", -1);
    /* One of them is true. */
    (void)(tt_view_condition_true(&rec->job, "Complete", &ended_ms) ||
           tt_view_condition_true(&rec->job, "Failed", &ended_ms));
    /* Without a lastTransitionTime, the start of the TTL is unknown. */
    if (seconds < 0 || ended_ms == 0 || tt_is_placed(rec->job.root)) {
        return TT_OK;
    }
    uint64_t due_ms = ended_ms + (uint64_t)seconds * 1000u;
    if (due_ms <= rec->pass->now_ms) {
        bool is_blocked;
        size_t before = rec->pass->write_count;
        int r = tt_pass_record_expiry(rec->pass, &rec->job, err);
        if (r != TT_OK) {
            return r;
        }
        r = tt_reviewed_delete(rec->pass, &rec->job, &rec->job, &is_blocked, err);
        if (is_blocked) {
            tt_pass_truncate(rec->pass, before); /* the Job has not expired */
        }
        return r;
    }
    rec->pass->requeue_after_ms = due_ms - rec->pass->now_ms;
    return TT_OK;
}

static int read_job(struct job_pass *rec, struct tt_err *err)
{
    struct tt_arena *arena = rec->pass->arena;
    rec->spec = yyjson_obj_get(rec->job.root, "spec");
    rec->completions = tt_json_get_i64(rec->spec, "completions", -1);
    rec->is_indexed = tt_str_eq_c(tt_json_get_str(rec->spec, "completionMode"), "Indexed");
    rec->succeeded = tt_view_i64(&rec->job, "status.succeeded", 0);
    rec->failed = tt_view_i64(&rec->job, "status.failed", 0);
    size_t size = rec->is_indexed && rec->completions > 0 ? (size_t)rec->completions : 0;
    rec->tries = tt_arena_alloc(arena, (size + 1) * sizeof *rec->tries);
    if (rec->tries == NULL || !indexes_init(&rec->done, arena, size) ||
        !indexes_init(&rec->failed_indexes, arena, size) ||
        !indexes_init(&rec->busy, arena, size)) {
        return TT_FAIL(err, TT_ETOOLARGE, "track %zu indexes: memory limit exceeded", size);
    }
    memset(rec->tries, 0, (size + 1) * sizeof *rec->tries);
    indexes_read(&rec->done, tt_view_str(&rec->job, "status.completedIndexes"));
    rec->succeeded = rec->is_indexed ? (int64_t)rec->done.count : rec->succeeded;
    indexes_read(&rec->failed_indexes, tt_view_str(&rec->job, "status.failedIndexes"));
    return tt_label_selector_ifrom(arena, yyjson_obj_get(rec->spec, "selector"), &rec->selector,
                                   err);
}

static bool is_managed_externally(const struct job_pass *rec)
{
    struct tt_str manager = tt_view_str(&rec->job, "spec.managedBy");
    return manager.len > 0 && !tt_str_eq_c(manager, "kubernetes.io/job-controller");
}

static int sync_job(struct job_pass *rec, struct tt_err *err)
{
    /* A pass writes each key only once. */
    if (rec->owners_changed || rec->has_more || rec->surplus > 0) {
        return TT_FAIL(err, TT_EBUSY, "reconciling continues after the commit");
    }
    restore_outcome(rec);
    check_failure(rec);
    check_success(rec);
    bool is_suspended = yyjson_is_true(yyjson_obj_get(rec->spec, "suspend"));
    return rec->outcome != NULL || is_suspended ? delete_pods(rec, 0, err) : scale(rec, err);
}

/* Creates or deletes pods if the scan, whose result is `r`, is complete. Then writes the status. */
static int sync_and_report(struct job_pass *rec, int r, struct tt_err *err)
{
    struct tt_pass *pass = rec->pass;
    const struct tt_pass_savepoint before = tt_pass_save(pass);
    struct job_pass scanned = *rec;
    if (r == TT_OK) {
        r = sync_job(rec, err);
    }
    if (r != TT_OK && r != TT_EBUSY) {
        return r;
    }
    int status = write_status(rec, err);
    /* The annotations must not commit without the counts, so creations and deletions wait. */
    if (status == TT_EBUSY && rec->counted > 0 && pass->write_count > before.write_count) {
        tt_pass_roll_back(pass, &before);
        tt_err_init(err);
        status = write_status(&scanned, err);
        r = status == TT_OK ? TT_FAIL(err, TT_EBUSY, "scaling continues after the commit") : r;
    }
    if (status == TT_EBUSY && rec->counted > 0) {
        return TT_FAIL(err, TT_ETOOLARGE,
                       "the status and the counted pods exceed the transaction size limit");
    }
    return status != TT_OK ? status : r;
}

static int reconcile_job(struct tt_controller *self, struct tt_pass *pass,
                         const struct tt_view *view, struct tt_err *err)
{
    struct job_pass rec = {.pass = pass, .job = *view};
    if (is_managed_externally(&rec)) {
        return TT_OK;
    }
    int r = read_job(&rec, err);
    if (r == TT_OK && (tt_view_condition_true(&rec.job, "Complete", NULL) ||
                       tt_view_condition_true(&rec.job, "Failed", NULL))) {
        return expire_job(&rec, err);
    }
    if (r == TT_OK) {
        r = tt_controller_each_owned(self, pass, &rec.job, claim_pod, &rec, err);
    }
    return r == TT_OK || r == TT_EBUSY ? sync_and_report(&rec, r, err) : r;
}

static const struct tt_controller declaration = {
    .name = "job",
    .component = "job-controller",
    .resource = {.group = "batch", .plural = "jobs", .kind = "Job"},
    .owns = {{.plural = "pods", .adopts = true}},
    .reconcile_object = reconcile_job,
};

struct tt_controller *tt_job_controller_new(void)
{
    return tt_reviewed_controller_new(&declaration);
}
