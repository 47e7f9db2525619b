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
#include "model/object/selector.h"
#include "reconciler/containers/containers.h"
#include "reconciler/containers/pods.h"
#include "reconciler/containers/workloads/job_policy.h"

#define COUNTED "tutti.dev/counted"
#define INDEX   "batch.kubernetes.io/job-completion-index"
#define TRIES   "batch.kubernetes.io/job-index-failure-count"

enum {
    CHANGES_MAX = 50,           /* pods created or deleted per pass */
    COUNT_MAX = 50,             /* pods counted per pass */
    COUNT_SIZE_MAX = 256 << 10, /* approximate bytes of those; the status must fit too */
    PODS_MAX = 1 << 17,
    FAILURES_MAX = 8, /* more do not lengthen the backoff */
    REFUSED_AGAIN_MS = 5000
};

struct job_plan {
    struct tt_pass *pass;                     /* borrowed */
    struct tt_view job;
    yyjson_val *spec;
    const struct tt_label_selector *selector; /* in the arena */
    bool is_indexed;                          /* completionMode Indexed */
    int64_t completions;                      /* -1: one success suffices once all pods finish */
    const struct tt_item **active;            /* pending and running pods; in the arena */
    size_t active_count, active_cap;
    size_t ending, ready;                     /* terminating and ready pods */
    size_t counted;                           /* pods counted in this pass */
    size_t surplus;                           /* pods deleted because their index is out of range */
    int64_t succeeded, failed, restarts;      /* finished pods, and restarts of active ones */
    struct indexes done, lost, busy;          /* succeeded, failed and active indexes */
    uint32_t *tries;                          /* failures per index; in the arena */
    uint64_t failures[FAILURES_MAX];          /* finish times of the latest failed pods */
    uint64_t success_ms;                      /* finish time of the latest succeeded pod */
    bool moved;        /* pods were adopted or released: continue after the commit */
    bool has_more;     /* uncounted pods remain: continue after the commit */
    const char *end;   /* "Complete" or "Failed"; NULL: still running */
    const char *why;   /* of the outcome */
    const char *words;
};

/* ---- pods ---- */

static struct tt_str mark_of(const struct tt_view *pod, const char *name)
{
    return tt_json_str_of(yyjson_obj_get(tt_json_get(pod->root, "metadata.annotations"), name));
}

static int mark(struct job_plan *plan, const struct tt_view *pod, struct tt_err *err)
{
    struct tt_object object;
    int r = tt_pass_edit(plan->pass, pod, &object, err);
    if (r == TT_OK && !put_mark(object.doc, "annotations", COUNTED, TT_STR("true"))) {
        r = TT_FAIL(err, TT_ETOOLARGE, "annotate pod: memory limit exceeded");
    }
    plan->counted++;
    return r == TT_OK ? tt_pass_update(plan->pass, pod, &object, TT_PART_MAIN, err) : r;
}

static void end(struct job_plan *plan, const char *how, const char *why, const char *words)
{
    if (plan->end == NULL) { /* the first outcome wins */
        plan->end = how;
        plan->why = why;
        plan->words = words;
    }
}

/* Records and returns the number of failures of the pod's index, including this one. Returns 0 if
 * the pod has no valid index. */
static uint32_t note_try(struct job_plan *plan, const struct tt_view *pod)
{
    uint64_t index;
    uint64_t before = 0;
    if (!tt_str_to_u64(mark_of(pod, INDEX), &index) || index >= plan->done.size) {
        return 0;
    }
    (void)tt_str_to_u64(mark_of(pod, TRIES), &before); /* absent on the first attempt */
    uint32_t tries = (uint32_t)(before < INT32_MAX ? before : INT32_MAX) + 1;
    plan->tries[index] = tries > plan->tries[index] ? tries : plan->tries[index];
    return tries;
}

static int count_ended(struct job_plan *plan, const struct tt_view *pod, bool is_good,
                       struct tt_err *err)
{
    uint64_t index = UINT64_MAX;
    int64_t tries_max = tt_json_get_i64(plan->spec, "backoffLimitPerIndex", INT64_MAX);
    enum job_verdict verdict = is_good ? JOB_COUNT : job_judge(plan->spec, pod);
    (void)tt_str_to_u64(mark_of(pod, INDEX), &index); /* absent unless the Job is indexed */
    plan->failed += !is_good && verdict != JOB_IGNORE;
    if (is_good) {
        indexes_add(&plan->done, index);
        plan->succeeded = plan->is_indexed ? (int64_t)plan->done.count : plan->succeeded + 1;
    } else if (verdict == JOB_FAIL_INDEX ||
               (verdict == JOB_COUNT && note_try(plan, pod) > tries_max)) {
        indexes_add(&plan->lost, index);
    } else if (verdict == JOB_FAIL) {
        end(plan, "Failed", "PodFailurePolicy", "A pod failure matched a FailJob rule of the pod failure policy");
    }
    return mark(plan, pod, err);
}

/* Records a failure time, keeping the latest FAILURES_MAX. */
static void remember_failure(struct job_plan *plan, uint64_t at)
{
    size_t oldest = 0;
    for (size_t i = 1; i < FAILURES_MAX; i++) {
        oldest = plan->failures[i] < plan->failures[oldest] ? i : oldest;
    }
    plan->failures[oldest] = at > plan->failures[oldest] ? at : plan->failures[oldest];
}

static int see_ended(struct job_plan *plan, const struct tt_view *pod, struct tt_err *err)
{
    bool is_good = tt_str_eq_c(tt_view_str(pod, "status.phase"), "Succeeded");
    uint64_t at = job_pod_ended_ms(pod);
    if (is_good) {
        plan->success_ms = at > plan->success_ms ? at : plan->success_ms;
    } else {
        remember_failure(plan, at);
        (void)note_try(plan, pod); /* for the replacement pod */
    }
    if (mark_of(pod, COUNTED).len > 0) {
        return TT_OK;
    }
    if (plan->counted == COUNT_MAX || plan->pass->write_size > COUNT_SIZE_MAX) {
        plan->has_more = true;
        return TT_OK;
    }
    return count_ended(plan, pod, is_good, err);
}

/* Counts container restarts for restartPolicy OnFailure. With Never, only sidecars restart, which
 * is not a Job failure. */
static void count_restarts(struct job_plan *plan, const struct tt_view *pod)
{
    static const char *const lists[] = {"status.initContainerStatuses", "status.containerStatuses"};
    yyjson_val *container;
    size_t i;
    size_t n;
    bool may_restart = tt_str_eq_c(tt_view_str(pod, "spec.restartPolicy"), "OnFailure");
    for (size_t k = 0; may_restart && k < 2; k++) {
        yyjson_arr_foreach(tt_json_get(pod->root, lists[k]), i, n, container)
        {
            plan->restarts += tt_json_get_i64(container, "restartCount", 0);
        }
    }
}

static int see_running(struct job_plan *plan, const struct tt_view *pod, struct tt_err *err)
{
    uint64_t index;
    if (tt_str_to_u64(mark_of(pod, INDEX), &index)) {
        indexes_add(&plan->busy, index);
    }
    count_restarts(plan, pod);
    plan->ready += tt_view_condition_true(pod, "Ready", NULL);
    if (plan->active_count == plan->active_cap) {
        size_t cap = plan->active_cap == 0 ? 32 : 2 * plan->active_cap;
        const struct tt_item **more =
            cap > PODS_MAX ? NULL : tt_arena_alloc(plan->pass->arena, cap * sizeof *more);
        if (more == NULL) {
            return TT_FAIL(err, TT_ETOOLARGE, "more than %zu pods", plan->active_count);
        }
        if (plan->active_count > 0) {
            memcpy(more, plan->active, plan->active_count * sizeof *more);
        }
        plan->active = more;
        plan->active_cap = cap;
    }
    plan->active[plan->active_count++] = pod->item;
    return TT_OK;
}

/* Reports whether the pod's index is out of range after the Job was scaled down. */
static bool is_surplus(const struct job_plan *plan, const struct tt_view *pod)
{
    uint64_t index;
    return plan->is_indexed && plan->surplus < CHANGES_MAX && !tt_pass_is_full(plan->pass) &&
           tt_str_to_u64(mark_of(pod, INDEX), &index) && index >= plan->done.size;
}

static int see_pod(void *ctx, const struct tt_view *pod, struct tt_err *err)
{
    struct job_plan *plan = ctx;
    struct tt_str kind, name, uid;
    struct tt_str phase = tt_view_str(pod, "status.phase");
    bool owned = tt_view_controller(pod, &kind, &name, &uid);
    bool has_ended = tt_str_eq_c(phase, "Succeeded") || tt_str_eq_c(phase, "Failed");
    bool matches =
        tt_label_selector_imatch(plan->selector, tt_json_get(pod->root, "metadata.labels"));
    if (owned && !tt_str_eq(uid, tt_view_uid(&plan->job))) {
        return TT_OK;
    }
    if (owned != matches && !tt_view_is_deleting(pod) && !tt_pass_is_full(plan->pass)) {
        plan->moved = true;
        return owned ? release_owned(plan->pass, &plan->job, pod, err)
                     : adopt_orphan(plan->pass, &plan->job, pod, err);
    }
    if (!matches || !owned) {
        return TT_OK;
    }
    if (has_ended) {
        return see_ended(plan, pod, err);
    }
    if (tt_view_is_deleting(pod)) {
        uint64_t index;
        bool has_place = tt_str_eq_c(tt_json_get_str(plan->spec, "podReplacementPolicy"), "Failed");
        if (has_place && tt_str_to_u64(mark_of(pod, INDEX), &index)) {
            indexes_add(&plan->busy, index);
        }
        plan->ending++;
        return TT_OK;
    }
    if (is_surplus(plan, pod)) {
        plan->surplus++;
        plan->ending++;
        return pod_delete(plan->pass, &plan->job, pod->item, err);
    }
    return see_running(plan, pod, err);
}

/* ---- outcome ---- */

static void look_at_failures(struct job_plan *plan)
{
    int64_t most = tt_json_get_i64(plan->spec, "backoffLimit", 6);
    int64_t most_indexes = tt_json_get_i64(plan->spec, "maxFailedIndexes", INT64_MAX);
    int64_t limit_ms = tt_json_get_i64(plan->spec, "activeDeadlineSeconds", 0) * 1000;
    uint64_t start_ms = 0;
    if (plan->failed > most ||
        (plan->restarts > 0 && (most == 0 || plan->failed + plan->restarts >= most))) {
        end(plan, "Failed", "BackoffLimitExceeded", "Job has reached the specified backoff limit");
    }
    if ((int64_t)plan->lost.count > most_indexes) {
        end(plan, "Failed", "MaxFailedIndexesExceeded",
            "Job has exceeded the specified maximal number of failed indexes");
    }
    if (limit_ms <= 0 || !tt_time_parse(tt_view_str(&plan->job, "status.startTime"), &start_ms)) {
        return;
    }
    uint64_t due_ms = start_ms + (uint64_t)limit_ms;
    if (due_ms <= plan->pass->now_ms) {
        end(plan, "Failed", "DeadlineExceeded", "Job was active longer than specified deadline");
    } else {
        plan->pass->requeue_after_ms = due_ms - plan->pass->now_ms;
    }
}

static void look_at_successes(struct job_plan *plan)
{
    bool is_over = plan->active_count == 0 && plan->ending == 0;
    if (plan->is_indexed && job_has_succeeded(plan->spec, &plan->done, plan->pass->arena)) {
        end(plan, "Complete", "SuccessPolicy", "Matched rules of the success policy");
    } else if (plan->completions < 0 ? plan->succeeded > 0 && is_over
                                     : plan->succeeded >= plan->completions) {
        end(plan, "Complete", "CompletionsReached", "Reached expected number of succeeded pods");
    } else if (plan->is_indexed && plan->lost.count > 0 &&
               (int64_t)(plan->done.count + plan->lost.count) >= plan->completions) {
        end(plan, "Failed", "FailedIndexes", "Job has failed indexes");
    }
}

/* Restores an outcome that an earlier pass decided. */
static void recall(struct job_plan *plan)
{
    static const char *const targets[][2] = {{"FailureTarget", "Failed"},
                                             {"SuccessCriteriaMet", "Complete"}};
    for (size_t i = 0; i < 2; i++) {
        yyjson_val *condition = tt_view_condition(&plan->job, targets[i][0]);
        if (tt_view_condition_true(&plan->job, targets[i][0], NULL)) {
            /* Stored strings are NUL-terminated. */
            end(plan, targets[i][1], yyjson_get_str(yyjson_obj_get(condition, "reason")),
                yyjson_get_str(yyjson_obj_get(condition, "message")));
        }
    }
}

/* ---- scaling ---- */

/* Returns the number of pods that should be active. */
static int64_t wanted_pods(const struct job_plan *plan)
{
    int64_t at_a_time = tt_json_get_i64(plan->spec, "parallelism", 1);
    int64_t left = plan->completions - plan->succeeded - (int64_t)plan->lost.count;
    if (plan->completions < 0) {
        return plan->succeeded > 0 ? (int64_t)plan->active_count : at_a_time; /* let them finish */
    }
    return left < at_a_time ? left : at_a_time;
}

/* Reports whether the Job is backing off after failures, and if so requeues it. */
static bool has_to_wait(struct job_plan *plan)
{
    size_t failures = 0;
    uint64_t newest = 0;
    for (size_t i = 0; i < FAILURES_MAX; i++) {
        failures += plan->failures[i] > plan->success_ms;
        newest = plan->failures[i] > newest ? plan->failures[i] : newest;
    }
    uint64_t due_ms = newest + job_backoff_ms(failures);
    if (failures == 0 || due_ms <= plan->pass->now_ms) {
        return false;
    }
    uint64_t wait_ms = due_ms - plan->pass->now_ms;
    if (plan->pass->requeue_after_ms == 0 || wait_ms < plan->pass->requeue_after_ms) {
        plan->pass->requeue_after_ms = wait_ms;
    }
    return true;
}

/* Sets the completion index in the pod's annotations, labels, hostname and environment. */
static bool number_pod(struct job_plan *plan, yyjson_mut_doc *doc, size_t index)
{
    static const char *const lists[] = {"spec.initContainers", "spec.containers"};
    yyjson_mut_val *root = yyjson_mut_doc_get_root(doc);
    char *number = tt_arena_printf(plan->pass->arena, "%zu", index);
    char *tries = tt_arena_printf(plan->pass->arena, "%u", plan->tries[index]);
    char *host =
        tt_arena_printf(plan->pass->arena, "%.*s-%zu", TT_STR_ARG(plan->job.ref.name), index);
    bool ok = number != NULL && host != NULL && tries != NULL &&
              put_mark(doc, "annotations", TRIES, tt_str_c(tries)) &&
              put_mark(doc, "annotations", INDEX, tt_str_c(number)) &&
              put_mark(doc, "labels", INDEX, tt_str_c(number)) &&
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
            yyjson_mut_val *variable = TT_JSON_BUILD(
                doc, "{name: %, valueFrom: {fieldRef: {fieldPath: %}}}",
                TT_IN("JOB_COMPLETION_INDEX"), TT_IN("metadata.annotations['" INDEX "']"));
            ok = ok && variable != NULL && yyjson_mut_arr_append(env, variable);
        }
    }
    return ok;
}

static int create_pod(struct job_plan *plan, struct tt_err *err)
{
    yyjson_mut_doc *pod =
        pod_of_template(plan->pass, &plan->job, tt_json_get(plan->spec, "template"));
    char *prefix = tt_arena_printf(plan->pass->arena, "%.*s-", TT_STR_ARG(plan->job.ref.name));
    size_t index = 0;
    while (plan->is_indexed &&
           (indexes_has(&plan->done, index) || indexes_has(&plan->lost, index) ||
            indexes_has(&plan->busy, index))) {
        index++;
    }
    if (plan->is_indexed) {
        indexes_add(&plan->busy, index);
        prefix =
            tt_arena_printf(plan->pass->arena, "%.*s-%zu-", TT_STR_ARG(plan->job.ref.name), index);
    }
    if (pod == NULL || prefix == NULL ||
        !tt_json_set_str(pod, yyjson_mut_doc_get_root(pod), "metadata.generateName",
                         tt_str_c(prefix)) ||
        (plan->is_indexed && !number_pod(plan, pod, index))) {
        return TT_FAIL(err, TT_ETOOLARGE, "create pod: memory limit exceeded");
    }
    return pod_create(plan->pass, &plan->job, pod, err);
}

static int create_pods(struct job_plan *plan, int64_t count, struct tt_err *err)
{
    int r = TT_OK;
    if (count <= 0 || has_to_wait(plan)) {
        return TT_OK;
    }
    for (int64_t i = 0; r == TT_OK && i < count; i++) {
        r = i < CHANGES_MAX ? create_pod(plan, err)
                            : TT_FAIL(err, TT_EBUSY, "more pods will be created in the next pass");
        plan->active_count += r == TT_OK;
    }
    if (r == TT_EFORBIDDEN && !plan->pass->ns_is_ending) { /* pod_create has recorded an Event */
        plan->pass->requeue_after_ms = REFUSED_AGAIN_MS;
        tt_err_init(err);
        return TT_OK;
    }
    return r;
}

/* Deletes active pods until `left` remain. */
static int delete_pods(struct job_plan *plan, size_t left, struct tt_err *err)
{
    int r = TT_OK;
    for (size_t i = 0; r == TT_OK && plan->active_count > left; i++) {
        if (i == CHANGES_MAX) {
            return TT_FAIL(err, TT_EBUSY, "more pods will be deleted in the next pass");
        }
        r = pod_delete(plan->pass, &plan->job, plan->active[--plan->active_count], err);
        plan->ending++;
    }
    return r;
}

static int scale(struct job_plan *plan, struct tt_err *err)
{
    int64_t wanted = wanted_pods(plan);
    int64_t there = (int64_t)plan->active_count;
    if (there > wanted) {
        return delete_pods(plan, (size_t)wanted, err);
    }
    if (tt_str_eq_c(tt_json_get_str(plan->spec, "podReplacementPolicy"), "Failed")) {
        there += (int64_t)plan->ending; /* replace pods only when fully terminated */
    }
    return create_pods(plan, wanted - there, err);
}

/* ---- status ---- */

static bool set_condition(struct job_plan *plan, struct tt_object *object, const char *type,
                          const char *status, const char *reason, const char *message)
{
    const struct tt_condition condition = {
        .type = type, .status = status, .reason = reason, .message = tt_str_c(message)};
    return tt_pass_set_condition(plan->pass, &plan->job, object, &condition);
}

static bool put_now(struct job_plan *plan, struct tt_object *object, const char *path)
{
    char now[TT_TIME_TEXT_SIZE];
    return tt_json_set_str(object->doc, object->root, path,
                           tt_str(now, tt_time_format(plan->pass->now_ms, now)));
}

static bool set_end(struct job_plan *plan, struct tt_object *object)
{
    bool is_good = plan->end != NULL && strcmp(plan->end, "Complete") == 0;
    if (plan->end == NULL) {
        return true;
    }
    const char *target = is_good ? "SuccessCriteriaMet" : "FailureTarget";
    bool is_over = plan->active_count == 0 && plan->ending == 0;
    return set_condition(plan, object, target, "True", plan->why, plan->words) &&
           (!is_over || set_condition(plan, object, plan->end, "True", plan->why, plan->words)) &&
           (!is_over || !is_good || put_now(plan, object, "status.completionTime"));
}

/* Updates the Suspended condition and status.startTime, which restarts on resume. */
static bool set_start(struct job_plan *plan, struct tt_object *object)
{
    bool rested = tt_view_condition_true(&plan->job, "Suspended", NULL);
    if (yyjson_is_true(yyjson_obj_get(plan->spec, "suspend"))) {
        (void)tt_json_remove_path(object->root, "status.startTime"); /* may be absent */
        return rested ||
               set_condition(plan, object, "Suspended", "True", "JobSuspended", "Job suspended");
    }
    if (rested && !set_condition(plan, object, "Suspended", "False", "JobResumed", "Job resumed")) {
        return false;
    }
    return (!rested && tt_view_str(&plan->job, "status.startTime").len > 0) ||
           put_now(plan, object, "status.startTime");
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

static int write_status(struct job_plan *plan, struct tt_err *err)
{
    struct tt_object object;
    int r = tt_pass_edit(plan->pass, &plan->job, &object, err);
    if (r != TT_OK) {
        return r;
    }
    bool ok =
        (yyjson_mut_obj_get(object.root, "status") != NULL ||
         tt_json_put(object.doc, object.root, TT_STR("status"), yyjson_mut_obj(object.doc))) &&
        put_count(&object, "active", (int64_t)plan->active_count, false) &&
        put_count(&object, "succeeded", plan->succeeded, false) &&
        put_count(&object, "failed", plan->failed, false) &&
        put_count(&object, "ready", (int64_t)plan->ready, true) &&
        put_count(&object, "terminating", (int64_t)plan->ending, true) &&
        put_indexes(&object, "completedIndexes", &plan->done) &&
        put_indexes(&object, "failedIndexes", &plan->lost) && set_start(plan, &object) &&
        set_end(plan, &object);
    return ok ? tt_pass_update_status(plan->pass, &plan->job, &object, err)
              : TT_FAIL(err, TT_ETOOLARGE, "write job status: memory limit exceeded");
}

/* ---- the pass ---- */

/* Deletes a finished Job after spec.ttlSecondsAfterFinished. The garbage collector deletes its
 * pods. */
static int end_of_life(struct job_plan *plan, struct tt_err *err)
{
    uint64_t ended_ms = 0;
    int64_t seconds = tt_json_get_i64(plan->spec, "ttlSecondsAfterFinished", -1);
    (void)(tt_view_condition_true(&plan->job, "Complete", &ended_ms) ||
           tt_view_condition_true(&plan->job, "Failed", &ended_ms)); /* one of them is true */
    if (seconds < 0) {
        return TT_OK;
    }
    uint64_t due_ms = ended_ms + (uint64_t)seconds * 1000u;
    if (due_ms <= plan->pass->now_ms) {
        return tt_pass_delete(plan->pass, &plan->job, -1, err);
    }
    plan->pass->requeue_after_ms = due_ms - plan->pass->now_ms;
    return TT_OK;
}

static int read_job(struct job_plan *plan, struct tt_err *err)
{
    struct tt_arena *arena = plan->pass->arena;
    plan->spec = yyjson_obj_get(plan->job.root, "spec");
    plan->completions = tt_json_get_i64(plan->spec, "completions", -1);
    plan->is_indexed = tt_str_eq_c(tt_json_get_str(plan->spec, "completionMode"), "Indexed");
    plan->succeeded = tt_view_i64(&plan->job, "status.succeeded", 0);
    plan->failed = tt_view_i64(&plan->job, "status.failed", 0);
    size_t size = plan->is_indexed && plan->completions > 0 ? (size_t)plan->completions : 0;
    plan->tries = tt_arena_alloc(arena, (size + 1) * sizeof *plan->tries);
    if (plan->tries == NULL || !indexes_init(&plan->done, arena, size) ||
        !indexes_init(&plan->lost, arena, size) || !indexes_init(&plan->busy, arena, size)) {
        return TT_FAIL(err, TT_ETOOLARGE, "track %zu indexes: memory limit exceeded", size);
    }
    memset(plan->tries, 0, (size + 1) * sizeof *plan->tries);
    indexes_read(&plan->done, tt_view_str(&plan->job, "status.completedIndexes"));
    plan->succeeded = plan->is_indexed ? (int64_t)plan->done.count : plan->succeeded;
    indexes_read(&plan->lost, tt_view_str(&plan->job, "status.failedIndexes"));
    return tt_label_selector_ifrom(arena, yyjson_obj_get(plan->spec, "selector"), &plan->selector,
                                   err);
}

static bool is_others(const struct job_plan *plan)
{
    struct tt_str manager = tt_view_str(&plan->job, "spec.managedBy");
    return manager.len > 0 && !tt_str_eq_c(manager, "kubernetes.io/job-controller");
}

static int run(struct job_plan *plan, struct tt_err *err)
{
    if (plan->moved || plan->has_more || plan->surplus > 0) { /* a pass writes each key only once */
        return TT_FAIL(err, TT_EBUSY, "reconciling continues after the commit");
    }
    recall(plan);
    look_at_failures(plan);
    look_at_successes(plan);
    bool rests = yyjson_is_true(yyjson_obj_get(plan->spec, "suspend"));
    return plan->end != NULL || rests ? delete_pods(plan, 0, err) : scale(plan, err);
}

static int reconcile_job(struct tt_controller *self, struct tt_pass *pass,
                         const struct tt_view *view, struct tt_err *err)
{
    struct job_plan plan = {.pass = pass, .job = *view};
    if (is_others(&plan)) {
        return TT_OK;
    }
    int r = read_job(&plan, err);
    if (r == TT_OK && (tt_view_condition_true(&plan.job, "Complete", NULL) ||
                       tt_view_condition_true(&plan.job, "Failed", NULL))) {
        return end_of_life(&plan, err);
    }
    if (r == TT_OK) {
        r = tt_controller_each_owned(self, pass, &plan.job, see_pod, &plan, err);
    }
    if (r == TT_OK) {
        r = run(&plan, err);
    }
    if (r != TT_OK && r != TT_EBUSY) {
        return r;
    }
    int status = write_status(&plan, err);
    if (status == TT_EBUSY && plan.counted > 0) { /* the annotations must not commit without the counts */
        return TT_FAIL(err, TT_ETOOLARGE, "the status and the counted pods exceed the transaction size limit");
    }
    return status != TT_OK ? status : r;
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
    return tt_controller_new(&declaration);
}
