/* Tests that an agent that is killed and restarted recovers the progress of its containers. */
#include "tests/unit/agent/pod/sync_world.h"

#include <fcntl.h>
#include <stdio.h>
#include <sys/resource.h>
#include <unistd.h>

#include "agent/pod/milestones.h"
#include "agent/pod/pod_cache.h"
#include "agent/pod/sync_internal.h"
#include "agent/runtime/cri_config.h"

enum { QUIET_POLLS = 40 }; /* enough for a probe that is due immediately */

static void set_pod_with(struct test *test, const char *members)
{
    char json[768];
    int size =
        snprintf(json, sizeof json,
                 "{\"metadata\":{\"name\":\"p\",\"namespace\":\"d\",\"uid\":\"u1\"},\"spec\":{"
                 "\"containers\":[{\"name\":\"c\",\"image\":\"i:1\",%s}]}}",
                 members);
    sync_pod_changed(test->sync, tt_str(json, (size_t)size));
    sync_pods_complete(test->sync);
}

/* Restarts the agent as after kill -9: its runtime calls continue, but their responses are lost. */
static void replace_agent(struct test *test)
{
    sync_close(test->sync, sync_world_ignore, NULL);
    test->sync = new_sync(test);
    test->polls = 0;
}

static const char hook[] = "\"lifecycle\":{\"postStart\":{\"exec\":{\"command\":[\"a\"]}}}";

static void interrupted_hook(struct test *test)
{
    if (test->phase == 0) {
        test->sim.execs_hang = true;
        set_pod_with(test, hook);
        test->phase = 1;
    } else if (test->phase == 1 && test->sim.hanging_count == 1) {
        replace_agent(test);
        test->sim.execs_hang = false;
        set_pod_with(test, hook);
        test->phase = 2;
    } else if (test->phase == 2 && test->sim.execs == 2) {
        test->phase = 3;
    } else if (test->phase == 3 && ++test->polls == QUIET_POLLS) {
        replace_agent(test);
        set_pod_with(test, hook);
        test->phase = 4;
    } else if (test->phase == 4 && ++test->polls == QUIET_POLLS) {
        assert_int_equal(test->sim.execs, 2); /* the hook succeeded, so it is not rerun */
        assert_non_null(running(test, "u1"));
        assert_int_equal(test->sim.starts, 1);
        sim_end_hanging(&test->sim); /* lets the first agent's memory be freed */
        test->polls = 0;
        test->phase = 5;
    } else if (test->phase == 5 && ++test->polls == QUIET_POLLS) {
        sync_world_end(test);
    }
}

static void interrupted_post_start_hook_is_rerun(void **state)
{
    (void)state;
    sync_world_run(interrupted_hook);
}

static const char checks[] =
    "\"startupProbe\":{\"exec\":{\"command\":[\"a\"]},\"failureThreshold\":1}";

static void started(struct test *test)
{
    if (test->phase == 0) {
        set_pod_with(test, checks);
        test->phase = 1;
    } else if (test->phase == 1 && test->sim.execs == 1 && ++test->polls == QUIET_POLLS) {
        test->sim.exec_code = 1; /* a second probe would kill the container */
        replace_agent(test);
        set_pod_with(test, checks);
        test->phase = 2;
    } else if (test->phase == 2 && ++test->polls == QUIET_POLLS) {
        assert_int_equal(test->sim.execs, 1);
        assert_non_null(running(test, "u1"));
        sync_world_end(test);
    }
}

static void passed_startup_probe_is_not_rerun(void **state)
{
    (void)state;
    sync_world_run(started);
}

static void unreadable(struct test *test)
{
    if (test->phase == 0) {
        set_pod(test, "u1", "");
        set_pod(test, "u2", "");
        sync_pods_complete(test->sync);
        test->phase = 1;
    } else if (test->phase == 1 && running(test, "u1") && running(test, "u2") &&
               ++test->polls == QUIET_POLLS) {
        /* the start actions have completed */
        test->polls = 0;
        replace_agent(test);
        set_pod(test, "u2", "");
        sync_pod_changed(test->sync, TT_STR("{\"metadata\":{\"uid\":\"u1\"},\"spec\":{}}"));
        sync_pods_complete(test->sync);
        test->phase = 2;
    } else if (test->phase == 2 && ++test->polls == QUIET_POLLS) {
        assert_non_null(running(test, "u1"));
        sync_pod_deleted(test->sync, TT_STR("u2")); /* an explicit deletion is unambiguous */
        test->phase = 3;
    } else if (test->phase == 3 && running(test, "u2") == NULL) {
        test->polls = 0;
        test->phase = 4;
    } else if (test->phase == 4 && ++test->polls == QUIET_POLLS) {
        /* its directory is deleted too */
        assert_non_null(running(test, "u1"));
        sync_world_end(test);
    }
}

static void unparsable_pod_keeps_running(void **state)
{
    (void)state;
    sync_world_run(unreadable);
}

struct desired {
    const char *uid, *name, *cpu;
};

static void send_pod(struct test *test, const struct desired *pod,
                     void (*send)(struct sync *sync, struct tt_str json))
{
    TT_AUTO_FREE char *json =
        tt_xasprintf("{\"metadata\":{\"name\":\"%s\",\"namespace\":\"d\",\"uid\":\"%s\"},\"spec\":{"
                     "\"containers\":[{\"name\":\"c\",\"image\":\"i:1\","
                     "\"resources\":{\"requests\":{\"cpu\":\"%s\"}}}]}}",
                     pod->name, pod->uid, pod->cpu);
    send(test->sync, tt_str_c(json));
}

static bool is_in_backup(void *ctx, const struct pod *pod)
{
    (void)ctx;
    return strcmp(pod->uid, "later") != 0;
}

static const struct desired later = {"later", "db", "3"};
static const struct desired backup[] = {
    {"namesake", "db", "1m"}, {"large", "large", "2"}, {"small", "small", "1m"}};

static void send_backup(struct test *test, void (*send)(struct sync *sync, struct tt_str json))
{
    for (size_t i = 0; i < sizeof backup / sizeof backup[0]; i++) {
        send_pod(test, &backup[i], send);
    }
}

static void expect_kept(struct test *test)
{
    TT_AUTO_BUF struct tt_buf names;
    tt_buf_init(&names, 64);
    sync_write_orphans(test->sync, &names);
    assert_string_equal(names.ptr, "d/db");
    assert_non_null(running(test, "later"));
    assert_int_equal(test->sim.starts, 2); /* "later" and "small" */
}

static void restored(struct test *test)
{
    if (test->phase == 0) {
        send_pod(test, &later, sync_pod_changed);
        sync_pods_complete(test->sync);
        test->phase = 1;
    } else if (test->phase == 1 && running(test, "later")) {
        send_backup(test, sync_pod_changed);
        sync_pods_listed(test->sync, is_in_backup, NULL);
        test->phase = 2;
    } else if (test->phase == 2 && running(test, "small") && ++test->polls == QUIET_POLLS) {
        expect_kept(test);
        replace_agent(test);
        send_pod(test, &later, sync_pod_cached);
        send_backup(test, sync_pod_cached);
        test->phase = 3;
    } else if (test->phase == 3 && ++test->polls == 2 * QUIET_POLLS) {
        send_backup(test, sync_pod_changed);
        sync_pods_listed(test->sync, is_in_backup, NULL);
        test->phase = 4;
    } else if (test->phase == 4 && ++test->polls == 3 * QUIET_POLLS) {
        expect_kept(test);
        sync_pods_complete(test->sync);
        test->phase = 5;
    } else if (test->phase == 5 && running(test, "namesake") && running(test, "large")) {
        assert_null(running(test, "later"));
        sync_world_end(test);
    }
}

static void unlisted_pod_keeps_its_name_and_resources_until_the_list_is_complete(void **state)
{
    (void)state;
    sync_world_run(restored);
}

enum { FLOOD = 40, NAMESPACE_SLOTS = 15 }; /* the node has 16 slots */

static void flooded(struct test *test)
{
    char uid[24];
    if (test->phase == 0) {
        send_pod(test, &later, sync_pod_changed);
        test->phase = 1;
    } else if (test->phase == 1 && running(test, "later")) {
        for (int i = 0; i < FLOOD; i++) {
            (void)snprintf(uid, sizeof uid, "large%d", i);
            send_pod(test, &(struct desired){uid, uid, "2"}, sync_pod_changed);
        }
        sync_pods_listed(test->sync, is_in_backup, NULL);
        test->phase = 2;
    } else if (test->phase == 2 && ++test->polls == QUIET_POLLS) {
        int rejected = 0;
        for (int i = 0; i < FLOOD; i++) {
            (void)snprintf(uid, sizeof uid, "large%d", i);
            const struct sync_pod *sp = tt_map_get(test->sync->pods, tt_str_c(uid));
            rejected += strcmp(sp->rejected_reason, "OutOfpods") == 0;
        }
        assert_int_equal(rejected, FLOOD - NAMESPACE_SLOTS);
        assert_int_equal(test->sim.starts, 1);
        sync_world_end(test);
    }
}

static void pods_that_wait_for_an_unlisted_pod_are_limited_per_namespace(void **state)
{
    (void)state;
    sync_world_run(flooded);
}

static uint64_t yesterday_ms(void *ctx)
{
    (void)ctx;
    return tt_clock_wall_ms(tt_clock_real()) - 86400000;
}

static void stepped_back(struct test *test)
{
    const struct sync_pod *crashing = tt_map_get(test->sync->pods, TT_STR("u1"));
    const struct sync_pod *failing = tt_map_get(test->sync->pods, TT_STR("u2"));
    if (test->phase == 0) {
        set_pod(test, "u1", "");
        sync_pod_changed(test->sync,
                         TT_STR("{\"metadata\":{\"name\":\"q\",\"namespace\":\"d\",\"uid\":\"u2\"},"
                                "\"spec\":{\"runtimeClassName\":\"missing\","
                                "\"containers\":[{\"name\":\"c\",\"image\":\"i:1\"}]}}"));
        sync_pods_complete(test->sync);
        test->phase = 1;
    } else if (test->phase == 1 && running(test, "u1") != NULL) {
        sim_exit(running(test, "u1"), 1);
        sync_request_list(test->sync);
    } else if (test->phase == 1 && crashing->containers[0].backoff_id[0] != '\0' &&
               failing->sandbox.fails > 0) {
        test->sim.clock.wall_ms = yesterday_ms;
        sync_requeue_all(test->sync); /* first, because timers use the real clock */
        test->sim.ahead_ms += PLAN_BACKOFF_MS_MAX;
        test->phase = 2;
    } else if (test->phase == 2 && running(test, "u1") != NULL && failing->sandbox.fails > 1) {
        sync_world_end(test);
    }
}

static void backoffs_end_after_a_backward_clock_step(void **state)
{
    (void)state;
    sync_world_run(stepped_back);
}

/* Closes the sync loop during a file job. The agent frees the driver and the recorder without
 * waiting for the job, so invalid pointers replace them. */
static void close_during_job(struct test *test)
{
    assert_false(files_idle(&test->sync->files));
    test->sync->config.driver = NULL;
    test->sync->config.events = (struct events *)sizeof(void *);
    sync_close(test->sync, sync_world_ignore, NULL);
    test->sync = new_sync(test);
    sync_world_end(test);
}

static void stopped_while_rotating(struct test *test)
{
    char directory[VOLUMES_PATH_SIZE];
    char log[CRI_LOG_PATH_SIZE];
    if (test->phase == 0) {
        set_pod(test, "u", "");
        test->phase++;
    } else if (running(test, "u") != NULL && files_idle(&test->sync->files)) {
        assert_int_equal(volumes_log_path(test->root, "d", "p-u", "u", directory, NULL), TT_OK);
        cri_log_path("c", 0, log);
        TT_AUTO_FREE char *rotated = tt_xasprintf("%s/%s.1", directory, log);
        assert_int_equal(close(creat(rotated, 0600)), 0);
        sync_rotate_logs(test->sync);
        if (!files_idle(&test->sync->files)) { /* the sync loop has observed the container */
            close_during_job(test);
        }
    }
}

static void log_rotation_outlives_the_driver(void **state)
{
    (void)state;
    sync_world_run(stopped_while_rotating);
}

static void stopped_while_mounting(struct test *test)
{
    if (test->phase++ == 0) {
        sync_pod_changed(
            test->sync,
            TT_STR("{\"metadata\":{\"name\":\"p\",\"namespace\":\"d\",\"uid\":\"u\"},\"spec\":{"
                   "\"volumes\":[{\"name\":\"v\",\"hostPath\":{\"path\":\"/\",\"type\":\"File\"}}],"
                   "\"containers\":[{\"name\":\"c\",\"image\":\"i:1\","
                   "\"volumeMounts\":[{\"name\":\"v\",\"mountPath\":\"/v\"}]}]}}"));
        sync_step(tt_map_get(test->sync->pods, TT_STR("u")),
                  &(struct plan_action){.verb = PLAN_PREPARE, .index = SIZE_MAX});
        close_during_job(test);
    }
}

static void failing_mount_outlives_the_recorder(void **state)
{
    (void)state;
    sync_world_run(stopped_while_mounting);
}

#define LIVENESS "\"livenessProbe\":{\"exec\":{\"command\":[\"a\"]},\"failureThreshold\":1"

static struct sync_pod *entry(struct test *test)
{
    return tt_map_get(test->sync->pods, TT_STR("u1"));
}

static void probe_errors(struct test *test)
{
    static const int errors[] = {TT_EUNAVAILABLE, TT_ECLOSED, TT_EBUSY, TT_EINTERNAL, TT_ETIMEOUT};
    if (test->phase == 0) {
        test->sim.exec_error = errors[test->phase++];
        set_pod_with(test, LIVENESS "}");
    } else if (test->sim.execs_at_stop > 0) {
        assert_int_equal(test->sim.execs_at_stop, sizeof errors / sizeof errors[0]);
        sync_world_end(test);
    } else if (test->sim.execs == (unsigned)test->phase && test->sim.exec_error != TT_ETIMEOUT) {
        test->sim.exec_error = errors[test->phase++];
        entry(test)->containers[0].checks[SYNC_CHECK_LIVENESS].due_ms = 0;
        sync_requeue_all(test->sync);
    }
}

static void no_descriptors(struct test *test)
{
    struct rlimit limit;
    if (test->phase == 0) {
        set_pod_with(test,
                     "\"livenessProbe\":{\"tcpSocket\":{\"port\":1},\"initialDelaySeconds\":99},"
                     "\"readinessProbe\":{\"grpc\":{\"port\":1},\"initialDelaySeconds\":99}");
        test->phase = 1;
    } else if (test->phase == 1 && entry(test)->containers[0].instance[0] != '\0') {
        test->sim.ahead_ms += 99000;
        assert_int_equal(getrlimit(RLIMIT_NOFILE, &limit), 0);
        assert_int_equal(setrlimit(RLIMIT_NOFILE, &(struct rlimit){0, limit.rlim_max}), 0);
        sync_check_pod(entry(test));
        assert_int_equal(setrlimit(RLIMIT_NOFILE, &limit), 0);
        test->phase = 2;
    } else if (test->phase == 2 && entry(test)->check_count == 0) {
        assert_int_equal(entry(test)->containers[0].checks[SYNC_CHECK_LIVENESS].failures, 0);
        assert_int_equal(entry(test)->containers[0].checks[SYNC_CHECK_READINESS].failures, 0);
        sync_world_end(test);
    }
}

static void timeout_fails_a_probe_but_runtime_errors_do_not(void **state)
{
    (void)state;
    sync_world_run(probe_errors);
}

static void lack_of_descriptors_does_not_fail_a_probe(void **state)
{
    (void)state;
    sync_world_run(no_descriptors);
}

/* Adds a pod whose container does not stop until the test makes it exit. */
static void set_job_pod(struct test *test)
{
    sync_pod_changed(
        test->sync,
        TT_STR("{\"metadata\":{\"name\":\"p\",\"namespace\":\"d\",\"uid\":\"u1\"},\"spec\":{"
               "\"restartPolicy\":\"OnFailure\",\"terminationGracePeriodSeconds\":100000,"
               "\"containers\":[{\"name\":\"c\",\"image\":\"i:1\"," LIVENESS "}}]}}"));
}

static void killed(struct test *test)
{
    if (test->phase == 0) {
        test->sim.exec_code = 1;
        set_job_pod(test);
        test->phase = 1;
    } else if (test->phase == 1 && test->sim.hanging_count == 1) {
        test->sim.exec_code = 0;
        replace_agent(test);
        set_job_pod(test);
        test->phase = 2;
    } else if (test->phase == 2 && test->sim.hanging_count == 2) { /* the stop has resumed */
        replace_agent(test);
        sim_exit(running(test, "u1"), 0);
        sim_end_hanging(&test->sim);
        test->phase = 3;
    } else if (test->phase == 3 && test->sync->snapshot != NULL) {
        set_job_pod(test);
        test->phase = 4;
    } else if (test->phase == 4 && test->sim.starts == 2) {
        sync_world_end(test);
    }
}

static void shut_down(struct test *test)
{
    if (test->phase == 0) {
        set_job_pod(test);
        set_pod(test, "always", "");
        test->phase = 1;
    } else if (test->phase == 1 && test->sim.execs == 1 && running(test, "always")) {
        (void)sync_shut_down(test->sync,
                             (struct sync_shutdown){.end_ms = sync_mono_ms(test->sync) + 9000});
        test->phase = 2;
    } else if (test->phase == 2 && !running(test, "u1") && !running(test, "always")) {
        replace_agent(test);
        set_job_pod(test);
        set_pod(test, "always", "");
        test->phase = 3;
    } else if (test->phase == 3 && running(test, "always")) {
        assert_string_equal(entry(test)->rejected_reason, "Terminated");
        assert_true(entry(test)->is_disrupted);
        assert_null(running(test, "u1"));
        sync_world_end(test);
    }
}

static void evicted(struct test *test)
{
    if (test->phase == 0) {
        set_pod(test, "u1", "");
        test->phase = 1;
    } else if (test->phase == 1 && running(test, "u1")) {
        sync_evict(test->sync, "u1", "low on memory", true);
        replace_agent(test);
        set_pod(test, "u1", "");
        test->phase = 2;
    } else if (test->phase == 2 && test->sim.count == 0) {
        TT_AUTO_BUF struct tt_buf text;
        assert_non_null(strstr(entry(test)->final_status, "low on memory"));
        pod_cache_drop(test->root, TT_STR("u1"));
        assert_false(pod_cache_get_checkpoint(test->root, TT_STR("u1"), &text));
        sync_world_end(test);
    }
}

static void unhealthy_container_restarts_despite_exit_code_0(void **state)
{
    (void)state;
    sync_world_run(killed);
}

static void unreported_shutdown_fails_only_pods_that_can_complete(void **state)
{
    (void)state;
    sync_world_run(shut_down);
}

static void unreported_eviction_is_resumed(void **state)
{
    (void)state;
    sync_world_run(evicted);
}

static void delayed(struct test *test)
{
    static const char probe[] = LIVENESS ",\"initialDelaySeconds\":600}";
    if (test->phase == 0) {
        set_pod_with(test, probe);
        test->phase = 1;
    } else if (test->phase == 1 && entry(test)->containers[0].instance[0] != '\0') {
        assert_int_equal(test->sim.execs + entry(test)->check_count, 0);
        /* The simulated runtime also reports this as the start time. */
        running(test, "u1")->finished_ms = sync_wall_ms(test->sync) - 599950;
        replace_agent(test);
        set_pod_with(test, probe);
        test->phase = 2;
    } else if (test->phase == 2 && test->sim.execs == 1) {
        sync_world_end(test);
    }
}

static void initial_delay_counts_from_the_start_of_the_container(void **state)
{
    (void)state;
    sync_world_run(delayed);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(log_rotation_outlives_the_driver),
        cmocka_unit_test(failing_mount_outlives_the_recorder),
        cmocka_unit_test(backoffs_end_after_a_backward_clock_step),
        cmocka_unit_test(interrupted_post_start_hook_is_rerun),
        cmocka_unit_test(passed_startup_probe_is_not_rerun),
        cmocka_unit_test(unparsable_pod_keeps_running),
        cmocka_unit_test(unlisted_pod_keeps_its_name_and_resources_until_the_list_is_complete),
        cmocka_unit_test(pods_that_wait_for_an_unlisted_pod_are_limited_per_namespace),
        cmocka_unit_test(timeout_fails_a_probe_but_runtime_errors_do_not),
        cmocka_unit_test(lack_of_descriptors_does_not_fail_a_probe),
        cmocka_unit_test(unhealthy_container_restarts_despite_exit_code_0),
        cmocka_unit_test(unreported_shutdown_fails_only_pods_that_can_complete),
        cmocka_unit_test(unreported_eviction_is_resumed),
        cmocka_unit_test(initial_delay_counts_from_the_start_of_the_container),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
