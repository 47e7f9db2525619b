/* Tests the sync loop with a simulated runtime. Nothing may be lost when the agent restarts or its
 * runtime snapshot is unavailable. */
#include "tests/unit/agent/pod/sync_world.h"

#include <stdio.h>

#include "base/clock.h"
#include "base/file.h"

#include "agent/runtime/pod_cgroup.h"

static void lifecycle(struct test *test)
{
    struct sim_object *container = running(test, "u1");
    if (test->phase == 0) {
        set_pod(test, "u1", "");
        sync_pods_complete(test->sync);
        test->phase = 1;
    } else if (test->phase == 1 && container != NULL) {
        assert_int_equal(container->attempt, 0);
        sim_exit(container, 1);
        sync_runtime_changed(test->sync);
        test->phase = 2;
    } else if (test->phase == 2 && container != NULL) {
        assert_int_equal(container->attempt, 1);
        assert_int_equal(container->backoff_ms, 10000);
        assert_int_equal(test->sim.starts, 2);
        set_pod(test, "u1", DELETED);
        test->phase = 3;
    } else if (test->phase == 3 && test->sim.count == 0) {
        char path[128];
        (void)snprintf(path, sizeof path, "%s/pods/u1", test->root);
        if (!tt_path_exists(path)) {
            sync_pod_deleted(test->sync, TT_STR("u1"));
            test->phase = 4;
        }
    } else if (test->phase == 4 && sync_pod_count(test->sync) == 0) {
        sync_world_end(test);
    }
}

static void pod_starts_restarts_and_is_deleted(void **state)
{
    (void)state;
    sync_world_run(lifecycle);
}

static void adoption(struct test *test)
{
    if (test->phase == 0) {
        set_pod(test, "u1", "");
        set_pod(test, "u2", "");
        test->phase = 1;
    } else if (test->phase == 1 && running(test, "u1") && running(test, "u2")) {
        /* The agent restarts with no state while the runtime keeps running. */
        sync_close(test->sync, sync_world_ignore, NULL);
        test->sync = new_sync(test);
        set_pod(test, "u1", "");
        test->phase = 2;
    } else if (test->phase >= 2 && test->phase < 50) {
        /* No pod counts as an orphan until all desired pods are known. */
        assert_non_null(running(test, "u2"));
        test->phase++;
    } else if (test->phase == 50) {
        sync_pods_complete(test->sync);
        test->phase = 51;
    } else if (test->phase == 51 && sync_pod_count(test->sync) == 1) {
        assert_non_null(running(test, "u1"));
        assert_null(running(test, "u2"));
        assert_int_equal(test->sim.starts, 2);
        sync_world_end(test);
    }
}

static void a_new_agent_adopts_its_pods_and_removes_orphans(void **state)
{
    (void)state;
    sync_world_run(adoption);
}

static void admission_failure(struct test *test)
{
    struct sync_log log;
    const struct sync_log_query query = {TT_STR("d"), TT_STR("p-u3"), TT_STR("c"), false,
                                         TT_STR("")};
    if (test->phase == 0) {
        set_pod(test, "u1", "");
        set_pod(test, "u2", "");
        test->phase = 1;
    } else if (test->phase == 1 && running(test, "u1") && running(test, "u2")) {
        set_pod(test, "u3", ""); /* 3 x 1.5 cores on a 4-core node */
        test->phase = 2;
    } else if (test->phase >= 2 && test->phase < 50) {
        assert_null(running(test, "u3"));
        assert_int_equal(sync_find_log(test->sync, &query, &log, NULL), TT_EBADREQUEST);
        test->phase++;
    } else if (test->phase == 50) {
        sync_world_end(test);
    }
}

static void a_pod_that_does_not_fit_is_not_started(void **state)
{
    (void)state;
    sync_world_run(admission_failure);
}

static void reboot(struct test *test)
{
    struct sim_object *container = running(test, "u1");
    if (test->phase == 0) {
        set_pod(test, "u1", "");
        test->phase = 1;
    } else if (test->phase == 1 && container != NULL) {
        for (size_t i = 0; i < test->sim.count; i++) {
            sim_exit(&test->sim.objects[i], 255);
        }
        sync_runtime_changed(test->sync);
        test->phase = 2;
    } else if (test->phase == 2 && container != NULL) {
        assert_int_equal(container->attempt, 1);
        struct sim_object *sandbox = sim_find(&test->sim, container->sandbox);
        assert_non_null(sandbox);
        assert_int_equal(sandbox->attempt, 1);
        sync_world_end(test);
    }
}

static void lost_sandbox_is_recreated_with_new_name(void **state)
{
    (void)state;
    sync_world_run(reboot);
}

/* The runtime sends an event before its listing shows the change. Latency is measured in polls,
 * because a stall of the machine costs only one poll. */
static void late_snapshot(struct test *test)
{
    struct sim_object *container = running(test, "u1");
    uint64_t now_ms = tt_clock_ms(tt_clock_real());
    test->polls++;
    if (test->phase == 0) {
        set_pod(test, "u1", "");
        test->phase = 1;
    } else if (test->phase == 1 && container != NULL) {
        sync_runtime_changed(test->sync);
        test->began_ms = now_ms;
        test->polls = 0;
        test->phase = 2;
    } else if (test->phase == 2 && now_ms >= test->began_ms + 300) {
        sim_exit(container, 137);
        test->phase = 3;
    } else if (test->phase == 3 && container != NULL) {
        assert_int_equal(container->attempt, 1);
        assert_true(test->polls < 3000 / POLL_MS); /* sooner than the 5 s periodic relist */
        sync_world_end(test);
    }
}

static void late_reported_exit_is_detected_quickly(void **state)
{
    (void)state;
    sync_world_run(late_snapshot);
}

/* One list call takes ten seconds, and then a container exits. The watchdog fires if the agent
 * idles for a multiple of that time. */
static void slow_list(struct test *test)
{
    struct sim_object *container = running(test, "u1");
    if (test->phase == 0) {
        set_pod(test, "u1", "");
        test->phase = 1;
    } else if (test->phase == 1 && container != NULL) {
        test->sim.list_ms = 10000;
        sync_runtime_changed(test->sync);
        test->phase = 2;
    } else if (test->phase == 2 && test->sim.ahead_ms > 0) {
        test->sim.list_ms = 0;
        test->sim.is_unavailable = false;
        sim_exit(container, 1);
        test->phase = 3;
    } else if (test->phase == 3 && container != NULL) {
        assert_int_equal(container->attempt, 1);
        sync_world_end(test);
    }
}

static void failed_list(struct test *test)
{
    if (test->phase == 1 && running(test, "u1") != NULL) {
        test->sim.is_unavailable = true; /* until the list call has failed */
    }
    slow_list(test);
}

static void relist_is_prompt_after_slow_response(void **state)
{
    (void)state;
    sync_world_run(slow_list);
}

static void relist_is_prompt_after_timeout(void **state)
{
    (void)state;
    sync_world_run(failed_list);
}

static void set_pod_with_hooks(struct test *test, const char *uid, const char *extra)
{
    char json[768];
    int size =
        snprintf(json, sizeof json,
                 "{\"metadata\":{\"name\":\"p-%s\",\"namespace\":\"d\",\"uid\":\"%s\"%s},"
                 "\"spec\":{\"containers\":[{\"name\":\"c\",\"image\":\"i:1\",\"lifecycle\":{"
                 "\"postStart\":{\"exec\":{\"command\":[\"a\",\"b\"]}},\"preStop\":{"
                 "\"exec\":{\"command\":[\"c\"]}}}}]}}",
                 uid, uid, extra);
    sync_pod_changed(test->sync, tt_str(json, (size_t)size));
}

static void hooks(struct test *test)
{
    if (test->phase == 0) {
        set_pod_with_hooks(test, "u1", "");
        test->phase = 1;
    } else if (test->phase == 1 && test->sim.execs == 1) {
        assert_non_null(running(test, "u1"));
        set_pod_with_hooks(test, "u1", DELETED_SLOWLY);
        test->phase = 2;
    } else if (test->phase == 2 && test->sim.count == 0) {
        assert_int_equal(test->sim.execs, 2);
        assert_int_equal(test->sim.execs_at_stop, 2); /* before the stop */
        sync_world_end(test);
    }
}

static void hooks_run_after_the_start_and_before_the_stop(void **state)
{
    (void)state;
    sync_world_run(hooks);
}

static void failing_hook(struct test *test)
{
    const struct sim_object *container = running(test, "u1");
    if (test->phase == 0) {
        test->sim.exec_code = 1;
        set_pod_with_hooks(test, "u1", "");
        test->phase = 1;
    } else if (test->phase == 1 && test->sim.execs == 1 && container == NULL) {
        assert_int_equal(test->sim.starts, 1); /* stopped, and not restarted immediately */
        sync_world_end(test);
    }
}

static void a_container_whose_start_hook_fails_is_stopped(void **state)
{
    (void)state;
    sync_world_run(failing_hook);
}

enum { HOOKED_PODS = 6 }; /* concurrency limit for expensive actions */

static void set_hooked_pods(struct test *test, const char *extra)
{
    for (unsigned i = 0; i < HOOKED_PODS; i++) {
        char uid[16];
        (void)snprintf(uid, sizeof uid, "h%u", i);
        set_pod_with_hooks(test, uid, extra);
    }
}

static void slow_stops(struct test *test)
{
    if (test->phase == 0) {
        set_hooked_pods(test, "");
        test->phase = 1;
    } else if (test->phase == 1 && test->sim.execs == HOOKED_PODS) {
        test->sim.execs_hang = true;
        set_hooked_pods(test, DELETED_SLOWLY);
        test->phase = 2;
    } else if (test->phase == 2 && test->sim.hanging_count == HOOKED_PODS) {
        set_pod(test, "u1", "");
        test->phase = 3;
    } else if (test->phase == 3 && running(test, "u1") != NULL) {
        assert_int_equal(test->sim.hanging_count, HOOKED_PODS);
        sim_end_hanging(&test->sim);
        test->phase = 4;
    } else if (test->phase == 4 && test->sim.count == 2) { /* sandbox and container of u1 */
        assert_non_null(running(test, "u1"));
        sync_world_end(test);
    }
}

static void slow_stops_do_not_block_other_pods(void **state)
{
    (void)state;
    sync_world_run(slow_stops);
}

static void slow_starts(struct test *test)
{
    if (test->phase == 0) {
        test->sim.execs_hang = true;
        set_hooked_pods(test, "");
        test->phase = 1;
    } else if (test->phase == 1 && test->sim.hanging_count == HOOKED_PODS) {
        set_pod(test, "u1", "");
        test->phase = 2;
    } else if (test->phase == 2 && running(test, "u1") != NULL) {
        assert_int_equal(test->sim.hanging_count, HOOKED_PODS);
        sync_world_end(test);
    }
}

static void hanging_start_hooks_do_not_block_other_pods(void **state)
{
    (void)state;
    sync_world_run(slow_starts);
}

static void deletion_in_hook(struct test *test)
{
    if (test->phase == 0) {
        test->sim.execs_hang = true;
        set_pod_with_hooks(test, "u1", "");
        sync_pods_complete(test->sync); /* a deleted pod's remaining files are still cleaned up */
        test->phase = 1;
    } else if (test->phase == 1 && test->sim.hanging_count == 1) {
        test->sim.execs_hang = false;
        set_pod_with_hooks(test, "u1", DELETED_SLOWLY);
        test->phase = 2;
    } else if (test->phase == 2 && test->sim.count == 0) {
        assert_int_equal(test->sim.hanging_count, 1);
        assert_int_equal(test->sim.execs_at_stop, 2); /* preStop ran while postStart hung */
        sync_pod_deleted(test->sync, TT_STR("u1"));
        sim_end_hanging(&test->sim);
        test->phase = 3;
    } else if (test->phase == 3 && sync_pod_count(test->sync) == 0) {
        assert_int_equal(test->sim.starts, 1);
        sync_world_end(test);
    }
}

static void a_pod_that_is_deleted_does_not_wait_for_its_start_hook(void **state)
{
    (void)state;
    sync_world_run(deletion_in_hook);
}

static void set_sleeping_pod(struct test *test, const char *extra)
{
    char json[512];
    int size = snprintf(json, sizeof json,
                        "{\"metadata\":{\"name\":\"p\",\"namespace\":\"d\",\"uid\":\"u1\"%s},"
                        "\"spec\":{\"containers\":[{\"name\":\"c\",\"image\":\"i:1\","
                        "\"lifecycle\":{\"postStart\":{\"sleep\":{\"seconds\":600}}}}]}}",
                        extra);
    sync_pod_changed(test->sync, tt_str(json, (size_t)size));
}

static void deletion_in_sleep(struct test *test)
{
    if (test->phase == 0) {
        set_sleeping_pod(test, "");
        sync_pods_complete(test->sync);
        test->phase = 1;
    } else if (test->phase == 1 && running(test, "u1") != NULL) {
        set_sleeping_pod(test, DELETED);
        test->phase = 2;
    } else if (test->phase == 2 && test->sim.count == 0) {
        sync_pod_deleted(test->sync, TT_STR("u1"));
        test->phase = 3;
    } else if (test->phase == 3 && sync_pod_count(test->sync) == 0) {
        sync_world_end(test);
    }
}

static void deletion_cancels_post_start_sleep(void **state)
{
    (void)state;
    sync_world_run(deletion_in_sleep);
}

/* A removal that the runtime rejects is retried after a short backoff, not in a busy loop. */
static void rejected_removal(struct test *test)
{
    uint64_t now_ms = tt_clock_ms(tt_clock_real());
    if (test->phase == 0) {
        set_pod(test, "u1", "");
        test->phase = 1;
    } else if (test->phase == 1 && running(test, "u1") != NULL) {
        test->sim.rejections = 2;
        test->began_ms = now_ms;
        set_pod(test, "u1", DELETED);
        test->phase = 2;
    } else if (test->phase == 2 && test->sim.count == 0) {
        assert_int_equal(test->sim.removals, 3);
        assert_true(now_ms >= test->began_ms + 2000);
        sync_world_end(test);
    }
}

static void rejected_removal_is_retried_with_backoff(void **state)
{
    (void)state;
    sync_world_run(rejected_removal);
}

static void host_of_pod(struct test *test)
{
    static const char json[] =
        "{\"metadata\":{\"name\":\"p\",\"namespace\":\"d\",\"uid\":\"u1\"},\"spec\":{"
        "\"containers\":["
        "{\"name\":\"c\",\"image\":\"i:1\",\"env\":[{\"name\":\"HOST\",\"valueFrom\":{"
        "\"fieldRef\":{\"fieldPath\":\"status.hostIP\"}}}]}]}}";
    if (test->phase == 0) {
        sync_pod_changed(test->sync, tt_str_c(json));
        test->phase = 1;
    } else if (test->phase == 1 && running(test, "u1") != NULL) {
        assert_string_equal(test->sim.env, HOST);
        sync_world_end(test);
    }
}

static void long_host_address_is_not_truncated(void **state)
{
    (void)state;
    sync_world_run(host_of_pod);
}

static void set_pod_with_class(struct test *test, const char *uid, const char *class)
{
    char json[512];
    int size = snprintf(json, sizeof json,
                        "{\"metadata\":{\"name\":\"%s\",\"namespace\":\"d\",\"uid\":\"%s\"},"
                        "\"spec\":{\"runtimeClassName\":\"%s\",\"containers\":[{\"name\":\"c\","
                        "\"image\":\"i:1\"}]}}",
                        uid, uid, class);
    sync_pod_changed(test->sync, tt_str(json, (size_t)size));
}

static void classes(struct test *test)
{
    if (test->phase == 0) {
        set_pod_with_class(test, "u1", "nowhere");
        set_pod_with_class(test, "u2", "boxed");
        test->phase = 1;
    } else if (test->phase == 1 && running(test, "u2") != NULL) {
        assert_string_equal(test->sim.handler, "kata");
        assert_int_equal(test->sim.count, 2); /* nothing was created for u1 */
        sync_world_end(test);
    }
}

static void runtime_class_selects_handler(void **state)
{
    (void)state;
    sync_world_run(classes);
}

/* The agent shuts down while the runtime is unresponsive. */
static void stop_without_runtime(struct test *test)
{
    if (test->phase == 0) {
        test->sim.is_unavailable = true;
        sync_runtime_changed(test->sync);
        sync_world_end(test); /* the pending list call fails during shutdown */
        test->phase = 1;
    }
}

static void agent_stops_while_runtime_is_unavailable(void **state)
{
    (void)state;
    sync_world_run(stop_without_runtime);
}

static void set_flood_pod(struct test *test, int number, const char *status)
{
    TT_AUTO_FREE char *json = tt_xasprintf(
        "{\"metadata\":{\"namespace\":\"flood\",\"name\":\"p%d\",\"uid\":\"f%d\"},"
        "\"spec\":{\"containers\":[{\"name\":\"c\",\"image\":\"i\"}]},\"status\":{%s}}",
        number, number, status);
    sync_pod_changed(test->sync, tt_str_c(json));
}

static void flood(struct test *test)
{
    enum { SHARE = 4608 };
    if (test->phase == 0) {
        for (int i = 0; i < SHARE + 2; i++) {
            set_flood_pod(test, i, "\"phase\":\"Failed\"");
        }
        assert_int_equal(sync_pod_count(test->sync), SHARE);
        set_pod(test, "u1", "");
        test->phase = 1;
    } else if (test->phase == 1 && running(test, "u1") != NULL) {
        set_flood_pod(test, SHARE + 2, "\"phase\":\"Running\",\"podIP\":\"10.244.0.2\"");
        assert_int_equal(sync_pod_count(test->sync), SHARE + 2);
        test->phase = 2;
        sync_world_end(test);
    }
}

static void one_namespace_cannot_fill_the_pod_table(void **state)
{
    (void)state;
    sync_world_run(flood);
}

static void fill_slots(struct test *test)
{
    enum { SHARE = 15 }; /* of 16 slots */
    if (test->phase == 0) {
        for (int i = 0; i <= SHARE; i++) {
            set_flood_pod(test, i, "");
        }
        test->phase = 1;
    } else if (test->phase == 1 && test->sim.starts >= SHARE) {
        set_pod(test, "u1", "");
        test->phase = 2;
    } else if (test->phase == 2 && running(test, "u1") != NULL) {
        assert_int_equal(test->sim.starts, SHARE + 1);
        test->phase = 3;
        sync_world_end(test);
    }
}

static void one_namespace_cannot_take_every_pod_slot(void **state)
{
    (void)state;
    sync_world_run(fill_slots);
}

static void set_failed_pod(struct test *test)
{
    sync_pod_changed(test->sync,
                     TT_STR("{\"metadata\":{\"name\":\"p-u\",\"namespace\":\"d\",\"uid\":\"u\"},"
                            "\"spec\":{\"containers\":[{\"name\":\"c\",\"image\":\"i:1\"}]},"
                            "\"status\":{\"phase\":\"Failed\"}}"));
}

static void assert_log_error(struct test *test, const char *expected)
{
    const struct sync_log_query query = {TT_STR("d"), TT_STR("p-u"), TT_STR("c"), false,
                                         TT_STR("")};
    struct sync_log log;
    struct tt_err err;
    tt_err_init(&err);
    assert_int_equal(sync_find_log(test->sync, &query, &log, &err), TT_EBADREQUEST);
    assert_non_null(strstr(tt_err_cause(&err), expected));
}

static void missing_log(struct test *test)
{
    set_pod(test, "u", "");
    assert_log_error(test, "is waiting to start");
    set_failed_pod(test);
    assert_log_error(test, "is terminated");
    sync_world_end(test);
}

static void missing_log_of_a_finished_pod_is_reported_as_terminated(void **state)
{
    (void)state;
    sync_world_run(missing_log);
}

static unsigned cgroup_removals;

__typeof__(pod_cgroup_remove) __wrap_pod_cgroup_remove;
void __wrap_pod_cgroup_remove(const char *mount, const char *uid)
{
    (void)mount, (void)uid;
    cgroup_removals++;
}

static void finished_without_sandbox(struct test *test)
{
    struct sim_object *container = running(test, "u");
    if (test->phase == 0) {
        cgroup_removals = 0;
        set_pod(test, "u", "");
        test->phase++;
    } else if (container != NULL) {
        assert_int_equal(cgroup_removals, 0);
        sim_exit(sim_find(&test->sim, container->sandbox), 0);
        sim_exit(container, 137);
        set_failed_pod(test);
    } else if (cgroup_removals > 0) {
        sync_world_end(test);
    }
}

static void pod_that_finishes_without_a_sandbox_releases_its_cgroup(void **state)
{
    (void)state;
    sync_world_run(finished_without_sandbox);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(pod_that_finishes_without_a_sandbox_releases_its_cgroup),
        cmocka_unit_test(missing_log_of_a_finished_pod_is_reported_as_terminated),
        cmocka_unit_test(one_namespace_cannot_fill_the_pod_table),
        cmocka_unit_test(one_namespace_cannot_take_every_pod_slot),
        cmocka_unit_test(pod_starts_restarts_and_is_deleted),
        cmocka_unit_test(a_new_agent_adopts_its_pods_and_removes_orphans),
        cmocka_unit_test(a_pod_that_does_not_fit_is_not_started),
        cmocka_unit_test(lost_sandbox_is_recreated_with_new_name),
        cmocka_unit_test(late_reported_exit_is_detected_quickly),
        cmocka_unit_test(relist_is_prompt_after_slow_response),
        cmocka_unit_test(relist_is_prompt_after_timeout),
        cmocka_unit_test(hooks_run_after_the_start_and_before_the_stop),
        cmocka_unit_test(a_container_whose_start_hook_fails_is_stopped),
        cmocka_unit_test(slow_stops_do_not_block_other_pods),
        cmocka_unit_test(hanging_start_hooks_do_not_block_other_pods),
        cmocka_unit_test(a_pod_that_is_deleted_does_not_wait_for_its_start_hook),
        cmocka_unit_test(deletion_cancels_post_start_sleep),
        cmocka_unit_test(rejected_removal_is_retried_with_backoff),
        cmocka_unit_test(long_host_address_is_not_truncated),
        cmocka_unit_test(runtime_class_selects_handler),
        cmocka_unit_test(agent_stops_while_runtime_is_unavailable),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
