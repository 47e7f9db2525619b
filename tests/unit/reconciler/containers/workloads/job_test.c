/* Tests the user-visible behaviour of Jobs and CronJobs. The test acts as the nodes. */
#include "tests/unit/reconciler/settle.h"

#include "lib/json/build.h"
#include "reconciler/containers/containers.h"
#include "reconciler/containers/workloads/indexes.h"

#define NS "default"

static int setup(void **state)
{
    struct world *world = world_new();
    world_add(world, tt_job_controller_new());
    world_add(world, tt_cronjob_controller_new());
    *state = world;
    return 0;
}

static int teardown(void **state)
{
    world_free(*state);
    return 0;
}

static void add_job(struct world *world, const char *spec)
{
    char json[1024];
    (void)snprintf(
        json, sizeof json,
        "{\"metadata\":{\"name\":\"work\"},\"spec\":{%s\"template\":{\"spec\":{"
        "\"restartPolicy\":\"Never\",\"containers\":[{\"name\":\"c\",\"image\":\"i\"}]}}}}",
        spec);
    world_create(world, "batch/v1", "Job", NS, json);
    world_settle(world);
}

/* Describes how to terminate running pods. At most `left` pods are terminated. */
struct ending {
    struct tt_pass *pass;
    const char *phase;
    int64_t exit_code;
    size_t skip; /* pods to leave running first */
    size_t left;
    size_t running; /* pods that were running before */
};

static int end_pod(void *ctx, const struct tt_view *pod, struct tt_err *err)
{
    struct ending *ending = ctx;
    struct tt_object object;
    (void)err;
    if (tt_view_is_deleting(pod)) {
        return tt_pass_remove(ending->pass, pod, NULL);
    }
    if (!tt_str_eq_c(tt_view_str(pod, "status.phase"), "Pending")) {
        return 0;
    }
    ending->running++;
    if (ending->running <= ending->skip || ending->left == 0) {
        return 0;
    }
    ending->left--;
    assert_int_equal(tt_pass_edit(ending->pass, pod, &object, NULL), 0);
    yyjson_mut_val *statuses = yyjson_mut_arr(object.doc);
    yyjson_mut_val *status = yyjson_mut_arr_add_obj(object.doc, statuses);
    assert_true(tt_json_set_str(object.doc, object.root, "status.phase", tt_str_c(ending->phase)));
    assert_true(tt_json_set(object.doc, status, "state.terminated.exitCode",
                            yyjson_mut_sint(object.doc, ending->exit_code)));
    assert_true(tt_json_set(object.doc, object.root, "status.containerStatuses", statuses));
    return tt_pass_replace(ending->pass, pod, &object, NULL);
}

/* Terminates pods as `ending` describes, and returns how many were running before. */
static size_t end_some(struct world *world, struct ending ending)
{
    const struct tt_object_ref pods = {.resource = TT_STR("pods")};
    ending.pass = world_pass(world);
    assert_int_equal(tt_pass_each(ending.pass, &pods, end_pod, &ending, NULL), 0);
    world_commit(world, ending.pass);
    world_settle(world);
    return ending.running;
}

static size_t end_pods(struct world *world, const char *phase, int64_t exit_code, size_t count)
{
    return end_some(world, (struct ending){.phase = phase, .exit_code = exit_code, .left = count});
}

static const char *job_text(struct world *world, const char *path, char out[64])
{
    struct tt_pass *pass = world_pass(world);
    const struct tt_object_ref ref = world_ref("batch", "jobs", NS, "work");
    struct tt_view view;
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    struct tt_str text = tt_view_str(&view, path);
    int64_t number = tt_view_i64(&view, path, -1);
    if (text.len > 0) {
        (void)snprintf(out, 64, "%.*s", TT_STR_ARG(text));
    } else {
        (void)snprintf(out, 64, "%lld", (long long)number);
    }
    tt_pass_free(pass);
    return out;
}

static bool job_is(struct world *world, const char *type, const char *reason)
{
    struct tt_pass *pass = world_pass(world);
    const struct tt_object_ref ref = world_ref("batch", "jobs", NS, "work");
    struct tt_view view;
    yyjson_val *condition;
    size_t i, n;
    bool found = false;
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    yyjson_arr_foreach(tt_json_get(view.root, "status.conditions"), i, n, condition)
    {
        found |= tt_str_eq_c(tt_json_get_str(condition, "type"), type) &&
                 tt_str_eq_c(tt_json_get_str(condition, "status"), "True") &&
                 tt_str_eq_c(tt_json_get_str(condition, "reason"), reason);
    }
    tt_pass_free(pass);
    return found;
}

static void a_job_runs_until_enough_have_succeeded(void **state)
{
    struct world *world = *state;
    char text[64];
    add_job(world, "\"completions\":3,\"parallelism\":2,");
    assert_int_equal(end_pods(world, "Succeeded", 0, 1), 2);
    assert_string_equal(job_text(world, "status.succeeded", text), "1");
    assert_int_equal(end_pods(world, "Succeeded", 0, 2), 2);
    assert_string_equal(job_text(world, "status.succeeded", text), "3");
    assert_true(job_is(world, "Complete", "CompletionsReached"));
    assert_int_equal(end_pods(world, "Succeeded", 0, 9), 0); /* no more pods */
}

static void failures_are_counted_once_and_back_off(void **state)
{
    struct world *world = *state;
    char text[64];
    add_job(world, "\"backoffLimit\":1,");
    assert_int_equal(end_pods(world, "Failed", 1, 1), 1);
    assert_string_equal(job_text(world, "status.failed", text), "1");
    assert_int_equal(end_pods(world, "Failed", 1, 1), 0); /* backing off */
    world->now_ms += 11000;
    world_settle(world);
    assert_int_equal(end_pods(world, "Failed", 1, 1), 1);
    assert_string_equal(job_text(world, "status.failed", text), "2");
    assert_true(job_is(world, "Failed", "BackoffLimitExceeded"));
}

static void a_failure_dated_in_the_future_does_not_extend_the_backoff(void **state)
{
    struct world *world = *state;
    world_set_clock(world, 72000000);
    add_job(world, "");
    assert_int_equal(end_pods(world, "Failed", 1, 1), 1);
    world_set_clock(world, 0);
    assert_int_equal(end_pods(world, "Failed", 1, 1), 1);
    assert_int_equal(end_pods(world, "Failed", 1, 1), 0); /* the new failure backs off */
}

static void an_indexed_job_numbers_its_pods(void **state)
{
    struct world *world = *state;
    char text[64];
    add_job(world, "\"completions\":4,\"parallelism\":4,\"completionMode\":\"Indexed\",");
    assert_int_equal(end_pods(world, "Succeeded", 0, 3), 4);
    assert_string_equal(job_text(world, "status.succeeded", text), "3");
    assert_true(strlen(job_text(world, "status.completedIndexes", text)) >= 3); /* any three */
    assert_int_equal(end_pods(world, "Succeeded", 0, 1), 1);
    assert_string_equal(job_text(world, "status.completedIndexes", text), "0-3");
}

static void shrink(struct tt_object *job)
{
    assert_true(tt_json_set(job->doc, job->root, "spec.completions", yyjson_mut_sint(job->doc, 2)));
    assert_true(tt_json_set(job->doc, job->root, "spec.parallelism", yyjson_mut_sint(job->doc, 2)));
}

static void scaled_down_indexed_job_runs_each_index(void **state)
{
    struct world *world = *state;
    char text[64];
    add_job(world, "\"completions\":5,\"parallelism\":5,\"completionMode\":\"Indexed\",");
    (void)end_some(world, (struct ending){.phase = "Succeeded", .skip = 2, .left = 2});
    assert_string_equal(job_text(world, "status.completedIndexes", text), "2,3");
    world_edit(world, world_ref("batch", "jobs", NS, "work"), shrink);
    world_settle(world);
    assert_false(job_is(world, "SuccessCriteriaMet", "CompletionsReached"));
    assert_string_equal(job_text(world, "status.completedIndexes", text), "-1"); /* absent */
    assert_string_equal(job_text(world, "status.active", text), "2"); /* the fifth is deleted */
    assert_int_equal(end_pods(world, "Succeeded", 0, 2), 2);
    assert_string_equal(job_text(world, "status.completedIndexes", text), "0,1");
    assert_true(job_is(world, "Complete", "CompletionsReached"));
}

static void indexes_fail_independently(void **state)
{
    struct world *world = *state;
    char text[64];
    add_job(world, "\"completions\":2,\"parallelism\":1,\"completionMode\":\"Indexed\","
                   "\"backoffLimitPerIndex\":1,");
    assert_int_equal(end_pods(world, "Failed", 1, 1), 1);
    world->now_ms += 60000;
    world_settle(world);
    assert_int_equal(end_pods(world, "Failed", 1, 1), 1);
    assert_string_equal(job_text(world, "status.failedIndexes", text), "0");
    world->now_ms += 60000;
    world_settle(world);
    assert_int_equal(end_pods(world, "Succeeded", 0, 1), 1);
    assert_true(job_is(world, "Failed", "FailedIndexes"));
}

static void pod_failure_policy_is_applied(void **state)
{
    struct world *world = *state;
    char text[64];
    add_job(world,
            "\"parallelism\":2,\"completions\":2,\"podFailurePolicy\":{\"rules\":[{"
            "\"action\":\"Ignore\",\"onExitCodes\":{\"operator\":\"In\",\"values\":[3]}},{"
            "\"action\":\"FailJob\",\"onExitCodes\":{\"operator\":\"In\",\"values\":[7]}}]},");
    assert_int_equal(end_pods(world, "Failed", 3, 1), 2);
    assert_string_equal(job_text(world, "status.failed", text), "-1"); /* absent */
    assert_int_equal(end_pods(world, "Failed", 7, 1), 1);
    assert_true(job_is(world, "FailureTarget", "PodFailurePolicy"));
    (void)end_pods(world, "Failed", 7, 0); /* removes the deleted pods */
    assert_true(job_is(world, "Failed", "PodFailurePolicy"));
}

static int restart_init(void *ctx, const struct tt_view *pod, struct tt_err *err)
{
    struct tt_pass *pass = ctx;
    struct tt_object object;
    (void)err;
    assert_int_equal(tt_pass_edit(pass, pod, &object, NULL), 0);
    yyjson_mut_val *statuses = yyjson_mut_arr(object.doc);
    yyjson_mut_val *status = yyjson_mut_arr_add_obj(object.doc, statuses);
    assert_true(
        tt_json_put_i64(object.doc, status, TT_STR("restartCount"), 6) &&
        tt_json_set(object.doc, object.root, "status.initContainerStatuses", statuses) &&
        tt_json_set_str(object.doc, object.root, "spec.restartPolicy", TT_STR("OnFailure")));
    return tt_pass_replace(pass, pod, &object, NULL);
}

static void restarts_of_init_containers_are_failures(void **state)
{
    struct world *world = *state;
    const struct tt_object_ref pods = {.resource = TT_STR("pods")};
    add_job(world, "");
    struct tt_pass *pass = world_pass(world);
    assert_int_equal(tt_pass_each(pass, &pods, restart_init, pass, NULL), 0);
    world_commit(world, pass);
    world_settle(world);
    assert_true(job_is(world, "FailureTarget", "BackoffLimitExceeded"));
}

static void add_target_without_reason(struct tt_object *job)
{
    yyjson_mut_val *conditions = TT_JSON_BUILD(
        job->doc, "[{type: %, status: %}, {type: %, status: %, reason: %}]", TT_IN("FailureTarget"),
        TT_IN("True"), TT_IN("Failed"), TT_IN("False"), TT_IN("Other"));
    assert_true(tt_json_set(job->doc, job->root, "status.conditions", conditions));
}

static void a_failure_target_needs_no_reason(void **state)
{
    add_job(*state, "\"suspend\":true,");
    world_edit(*state, world_ref("batch", "jobs", NS, "work"), add_target_without_reason);
    world_settle(*state);
    assert_true(job_is(*state, "Failed", "FailureTarget"));
}

static void resume(struct tt_object *job)
{
    assert_true(tt_json_set(job->doc, job->root, "spec.suspend", yyjson_mut_bool(job->doc, false)));
}

static void job_suspends_resumes_and_hits_its_deadline(void **state)
{
    struct world *world = *state;
    add_job(world, "\"suspend\":true,\"activeDeadlineSeconds\":60,\"ttlSecondsAfterFinished\":5,");
    assert_true(job_is(world, "Suspended", "JobSuspended"));
    assert_int_equal(end_pods(world, "Succeeded", 0, 0), 0);
    world->now_ms += 90000; /* the deadline has not started */
    world_edit(world, world_ref("batch", "jobs", NS, "work"), resume);
    world_settle(world);
    assert_int_equal(end_pods(world, "Succeeded", 0, 0), 1);
    world->now_ms += 61000;
    world_settle(world);
    (void)end_pods(world, "Succeeded", 0, 0);
    assert_true(job_is(world, "Failed", "DeadlineExceeded"));
    world->now_ms += 6000;
    world_settle(world);
    struct tt_version *version = tt_store_version(world->store);
    assert_null(tt_version_get(version, TT_STR("o/batch/jobs/" NS "/work")));
    tt_version_unref(version);
}

static void a_job_has_to_select_its_own_pods_and_no_others(void **state)
{
    static const char *const selectors[] = {"", "\"selector\":{},",
                                            "\"selector\":{\"matchLabels\":{\"app\":\"y\"}},",
                                            "\"selector\":{\"matchLabels\":{\"app\":\"x\"}},"};
    struct world *world = *state;
    struct tt_pass *pass = world_pass(world);
    const struct tt_kind *kind = tt_kinds_kind(pass->kinds, TT_STR("batch/v1"), TT_STR("Job"));
    for (size_t i = 0; i < 4; i++) {
        char json[512];
        yyjson_mut_doc *doc;
        (void)snprintf(json, sizeof json,
                       "{\"metadata\":{\"name\":\"work\"},\"spec\":{\"manualSelector\":true,%s"
                       "\"template\":{\"metadata\":{\"labels\":{\"app\":\"x\"}},\"spec\":{"
                       "\"restartPolicy\":\"Never\",\"containers\":[{\"name\":\"c\","
                       "\"image\":\"i\"}]}}}}",
                       selectors[i]);
        assert_int_equal(
            tt_json_parse(pass->arena, tt_str_c(json), TT_JSON_DUPLICATES_REJECT, NULL, &doc, NULL),
            0);
        /* The last Job is rejected only because its namespace does not exist. */
        assert_int_equal(tt_pass_create(pass, kind, TT_STR(NS), doc, NULL),
                         i < 3 ? TT_EINVALID : TT_ENOTFOUND);
    }
    tt_pass_free(pass);
}

/* Returns the result of creating a Job whose failure policy has lists of these sizes. */
static int create_with_policy(struct world *world, int rules, int codes, int patterns)
{
    TT_AUTO(tt_pass) pass = world_pass(world);
    TT_AUTO_BUF struct tt_buf json;
    yyjson_mut_doc *doc;
    tt_buf_init(&json, 1 << 16);
    tt_buf_c(&json,
             "{\"metadata\":{\"name\":\"work\"},\"spec\":{\"template\":{\"spec\":{"
             "\"restartPolicy\":\"Never\",\"containers\":[{\"name\":\"c\",\"image\":\"i\"}]}},"
             "\"podFailurePolicy\":{\"rules\":[{\"action\":\"Count\",\"onExitCodes\":{"
             "\"operator\":\"In\",\"values\":[1");
    for (int i = 2; i <= codes; i++) {
        tt_buf_printf(&json, ",%d", i);
    }
    tt_buf_c(&json, "]}}");
    for (int i = 1; i < rules; i++) {
        tt_buf_c(&json, ",{\"action\":\"Count\",\"onPodConditions\":[{\"type\":\"a\"}");
        for (int k = 1; k < patterns; k++) {
            tt_buf_c(&json, ",{\"type\":\"a\"}");
        }
        tt_buf_c(&json, "]}");
    }
    tt_buf_c(&json, "]}}}");
    assert_int_equal(
        tt_json_parse(pass->arena, tt_buf_view(&json), TT_JSON_DUPLICATES_REJECT, NULL, &doc, NULL),
        TT_OK);
    return tt_pass_create(pass, tt_kinds_kind(pass->kinds, TT_STR("batch/v1"), TT_STR("Job")),
                          TT_STR(NS), doc, NULL);
}

static void pod_failure_policy_is_limited(void **state)
{
    world_create(*state, "v1", "Namespace", "", "{\"metadata\":{\"name\":\"" NS "\"}}");
    assert_int_equal(create_with_policy(*state, 20, 255, 20), TT_OK);
    assert_int_equal(create_with_policy(*state, 21, 255, 20), TT_EINVALID);
    assert_int_equal(create_with_policy(*state, 20, 256, 20), TT_EINVALID);
    assert_int_equal(create_with_policy(*state, 20, 255, 21), TT_EINVALID);
}

static size_t count_jobs(struct world *world)
{
    struct tt_version *version = tt_store_version(world->store);
    size_t count =
        (size_t)tt_version_count_range(version, TT_STR("o/batch/jobs/"), TT_STR("o/batch/jobs0"));
    tt_version_unref(version);
    return count;
}

static void cron_job_creates_one_job_per_scheduled_time(void **state)
{
    struct world *world = *state;
    world_create(
        world, "batch/v1", "CronJob", NS,
        "{\"metadata\":{\"name\":\"tick\"},\"spec\":{\"schedule\":\"* * * * *\","
        "\"concurrencyPolicy\":\"Forbid\",\"jobTemplate\":{\"spec\":{\"template\":{\"spec\":"
        "{\"restartPolicy\":\"Never\",\"containers\":[{\"name\":\"c\",\"image\":\"i\"}]}}}}}}");
    world_settle(world);
    assert_int_equal(count_jobs(world), 0);
    world->now_ms += 60000;
    world_settle(world);
    assert_int_equal(count_jobs(world), 1);
    world->now_ms += 60000;
    world_settle(world);
    assert_int_equal(count_jobs(world), 1); /* the first one still runs */
    assert_int_equal(end_pods(world, "Succeeded", 0, 1), 1);
    assert_int_equal(count_jobs(world), 2);
    for (int i = 0; i < 5; i++) {
        (void)end_pods(world, "Succeeded", 0, 1);
        world->now_ms += 60000;
        world_settle(world);
    }
    assert_int_equal(count_jobs(world), 4); /* three finished Jobs are kept */
}

/* Creates a Job as `kubectl create job --from=cronjob/tick` does, with the name of the next
 * scheduled run. */
static void create_job_manually(struct world *world)
{
    char json[1024];
    struct tt_pass *pass = world_pass(world);
    const struct tt_object_ref ref = world_ref("batch", "cronjobs", NS, "tick");
    struct tt_view cron;
    assert_int_equal(tt_pass_get(pass, &ref, &cron, NULL), 0);
    (void)snprintf(
        json, sizeof json,
        "{\"metadata\":{\"name\":\"tick-%llu\",\"ownerReferences\":[{\"apiVersion\":\"batch/v1\","
        "\"kind\":\"CronJob\",\"name\":\"tick\",\"uid\":\"%.*s\",\"controller\":true}]},"
        "\"spec\":{\"template\":{\"spec\":{\"restartPolicy\":\"Never\",\"containers\":[{"
        "\"name\":\"c\",\"image\":\"i\"}]}}}}",
        (unsigned long long)(world->now_ms / 60000 + 1), TT_STR_ARG(tt_view_uid(&cron)));
    tt_pass_free(pass);
    world_create(world, "batch/v1", "Job", NS, json);
    world_settle(world);
}

static void manual_job_counts_as_the_scheduled_run(void **state)
{
    struct world *world = *state;
    world_create(
        world, "batch/v1", "CronJob", NS,
        "{\"metadata\":{\"name\":\"tick\"},\"spec\":{\"schedule\":\"* * * * *\","
        "\"concurrencyPolicy\":\"Replace\",\"jobTemplate\":{\"spec\":{\"template\":{\"spec\":"
        "{\"restartPolicy\":\"Never\",\"containers\":[{\"name\":\"c\",\"image\":\"i\"}]}}}}}}");
    create_job_manually(world);
    world->now_ms += 60000;
    world_settle(world);
    assert_int_equal(count_jobs(world), 1);
    assert_int_equal(end_pods(world, "Succeeded", 0, 0), 1); /* it keeps running */
    world->now_ms += 60000;
    world_settle(world);
    assert_int_equal(count_jobs(world), 1); /* the next run replaced it */
}

static void run_ahead(struct tt_object *cron)
{
    assert_true(tt_json_set_str(cron->doc, cron->root, "status.scaling.lastStartTime",
                                TT_STR("2099-01-01T00:00:00Z")));
    assert_true(tt_json_set_str(cron->doc, cron->root, "status.lastScheduleTime",
                                TT_STR("2033-01-01T00:00:00Z")));
}

static void a_clock_that_ran_ahead_does_not_stop_a_cron_job(void **state)
{
    struct world *world = *state;
    world_create(
        world, "batch/v1", "CronJob", NS,
        "{\"metadata\":{\"name\":\"tick\"},\"spec\":{\"schedule\":\"* * * * *\",\"jobTemplate\":{"
        "\"spec\":{\"template\":{\"spec\":{\"restartPolicy\":\"Never\",\"containers\":[{"
        "\"name\":\"c\",\"image\":\"i\"}]}}}}}}");
    world_edit(world, world_ref("batch", "cronjobs", NS, "tick"), run_ahead);
    world_settle(world);
    world->now_ms += 60000;
    world_settle(world);
    assert_int_equal(count_jobs(world), 1);
}

static void fix_template(struct tt_object *cron)
{
    assert_true(tt_json_remove_path(cron->root, "spec.jobTemplate.spec.manualSelector"));
}

static void rejected_job_is_reported_and_created_later(void **state)
{
    struct world *world = *state;
    world_create(world, "batch/v1", "CronJob", NS,
                 "{\"metadata\":{\"name\":\"tick\"},\"spec\":{\"schedule\":\"* * * * *\","
                 "\"jobTemplate\":{\"spec\":{\"manualSelector\":true,\"template\":{\"spec\":{"
                 "\"restartPolicy\":\"Never\",\"containers\":[{\"name\":\"c\",\"image\":\"i\"}]"
                 "}}}}}}");
    world->now_ms += 60000;
    world_settle(world);
    assert_int_equal(count_jobs(world), 0);
    assert_true(world_has_event(world, "CronJob/tick Warning FailedCreate"));
    world_edit(world, world_ref("batch", "cronjobs", NS, "tick"), fix_template);
    world_settle(world);
    assert_int_equal(count_jobs(world), 1);
}

static void index_sets_round_trip(void **state)
{
    static const char *const texts[] = {"", "0", "0,2-5", "1,2", "0,2,4-9", "9"};
    TT_AUTO(tt_arena) arena = tt_arena_new(1 << 12, 1 << 16);
    (void)state;
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        struct indexes set;
        TT_AUTO_BUF struct tt_buf buf;
        tt_buf_init(&buf, 100);
        assert_true(indexes_init(&set, arena, 10));
        indexes_read(&set, tt_str_c(texts[i]));
        indexes_write(&set, &buf);
        assert_true(tt_str_eq_c(tt_buf_view(&buf), texts[i]));
    }
}

static void remove_transition_times(struct tt_object *job)
{
    yyjson_mut_val *condition;
    size_t i, n;
    yyjson_mut_arr_foreach(tt_json_mut_get(job->root, "status.conditions"), i, n, condition)
    {
        assert_true(tt_json_remove(condition, TT_STR("lastTransitionTime")));
    }
}

static void job_without_a_finish_time_does_not_expire(void **state)
{
    struct world *world = *state;
    add_job(world, "\"completions\":0,\"ttlSecondsAfterFinished\":60,");
    world_edit(world, world_ref("batch", "jobs", NS, "work"), remove_transition_times);
    world->now_ms += 61000;
    world_settle(world);
    assert_true(job_is(world, "Complete", "CompletionsReached"));
}

static void mark_as_placed(struct tt_object *job)
{
    assert_int_equal(tt_object_annotate(job, TT_STR("site.tutti.dev/hub"), TT_STR("h"), NULL),
                     TT_OK);
}

static void placed_job_does_not_expire(void **state)
{
    struct world *world = *state;
    add_job(world, "\"completions\":0,\"ttlSecondsAfterFinished\":60,");
    world_edit(world, world_ref("batch", "jobs", NS, "work"), mark_as_placed);
    world->now_ms += 61000;
    world_settle(world);
    assert_true(job_is(world, "Complete", "CompletionsReached"));
}

static void pod_is_counted_when_its_successor_fills_the_pass(void **state)
{
    struct world *world = *state;
    char text[64];
    TT_AUTO_FREE char *json = tt_xasprintf(
        "{\"metadata\":{\"name\":\"work\"},\"spec\":{\"completions\":2,\"template\":{\"spec\":{"
        "\"restartPolicy\":\"Never\",\"containers\":[{\"name\":\"c\",\"image\":\"i\","
        "\"args\":[\"%*s\"]}]}}}}",
        650 << 10, "");
    world_create(world, "batch/v1", "Job", NS, json);
    world_settle(world);
    assert_int_equal(end_pods(world, "Succeeded", 0, 1), 1);
    assert_string_equal(job_text(world, "status.succeeded", text), "1");
    assert_int_equal(end_pods(world, "Succeeded", 0, 1), 1);
    assert_string_equal(job_text(world, "status.succeeded", text), "2");
}

static void pod_can_report_its_success_after_downtime(void **state)
{
    struct world *world = *state;
    add_job(world, "\"activeDeadlineSeconds\":60,");
    world->now_ms += 90000;
    world->active_since_ms = world_wall(world);
    world_settle(world);
    assert_int_equal(end_pods(world, "Succeeded", 0, 1), 1);
    assert_true(job_is(world, "Complete", "CompletionsReached"));
}

static void a_corrected_backward_step_starts_no_past_job(void **state)
{
    struct world *world = *state;
    world_create(
        world, "batch/v1", "CronJob", NS,
        "{\"metadata\":{\"name\":\"tick\"},\"spec\":{\"schedule\":\"0 * * * *\",\"jobTemplate\":{"
        "\"spec\":{\"template\":{\"spec\":{\"restartPolicy\":\"Never\",\"containers\":[{"
        "\"name\":\"c\",\"image\":\"i\"}]}}}}}}");
    world_set_clock(world, -72000000);
    world_set_clock(world, 0);
    assert_int_equal(count_jobs(world), 0);
    world->now_ms += 3600000;
    world_settle(world);
    assert_int_equal(count_jobs(world), 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_corrected_backward_step_starts_no_past_job, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(pod_can_report_its_success_after_downtime, setup, teardown),
        cmocka_unit_test_setup_teardown(a_job_runs_until_enough_have_succeeded, setup, teardown),
        cmocka_unit_test_setup_teardown(failures_are_counted_once_and_back_off, setup, teardown),
        cmocka_unit_test_setup_teardown(an_indexed_job_numbers_its_pods, setup, teardown),
        cmocka_unit_test_setup_teardown(scaled_down_indexed_job_runs_each_index, setup, teardown),
        cmocka_unit_test_setup_teardown(indexes_fail_independently, setup, teardown),
        cmocka_unit_test_setup_teardown(pod_failure_policy_is_applied, setup, teardown),
        cmocka_unit_test_setup_teardown(job_suspends_resumes_and_hits_its_deadline, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(a_job_has_to_select_its_own_pods_and_no_others, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(cron_job_creates_one_job_per_scheduled_time, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(manual_job_counts_as_the_scheduled_run, setup, teardown),
        cmocka_unit_test_setup_teardown(restarts_of_init_containers_are_failures, setup, teardown),
        cmocka_unit_test_setup_teardown(a_clock_that_ran_ahead_does_not_stop_a_cron_job, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(rejected_job_is_reported_and_created_later, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(pod_is_counted_when_its_successor_fills_the_pass, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(a_failure_target_needs_no_reason, setup, teardown),
        cmocka_unit_test_setup_teardown(a_failure_dated_in_the_future_does_not_extend_the_backoff,
                                        setup, teardown),
        cmocka_unit_test(index_sets_round_trip),
        cmocka_unit_test_setup_teardown(job_without_a_finish_time_does_not_expire, setup, teardown),
        cmocka_unit_test_setup_teardown(placed_job_does_not_expire, setup, teardown),
        cmocka_unit_test_setup_teardown(pod_failure_policy_is_limited, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
