/* Tests the sync loop with a simulated runtime. Nothing may be lost when the agent restarts or its
 * runtime snapshot is unavailable. */
#include "tests/unit/agent/pod/sync_world.h"

#include <stdio.h>

#include "base/clock.h"
#include "base/file.h"

static void lifecycle(struct test *test)
{
    struct sim_thing *container = running(test, "u1");
    if (test->phase == 0) {
        want_pod(test, "u1", "");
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
        want_pod(test, "u1", DELETED);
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

static void a_pod_lives_restarts_and_goes(void **state)
{
    (void)state;
    sync_world_run(lifecycle);
}

static void adoption(struct test *test)
{
    if (test->phase == 0) {
        want_pod(test, "u1", "");
        want_pod(test, "u2", "");
        test->phase = 1;
    } else if (test->phase == 1 && running(test, "u1") && running(test, "u2")) {
        /* The agent restarts with no state while the runtime keeps running. */
        sync_close(test->sync, sync_world_ignore, NULL);
        test->sync = new_sync(test);
        want_pod(test, "u1", "");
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

static void refusal(struct test *test)
{
    struct sync_log log;
    const struct sync_log_query query = {TT_STR("d"), TT_STR("p-u3"), TT_STR("c"), false};
    if (test->phase == 0) {
        want_pod(test, "u1", "");
        want_pod(test, "u2", "");
        test->phase = 1;
    } else if (test->phase == 1 && running(test, "u1") && running(test, "u2")) {
        want_pod(test, "u3", ""); /* 3 x 1.5 cores on a 4-core node */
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
    sync_world_run(refusal);
}

static void reboot(struct test *test)
{
    struct sim_thing *container = running(test, "u1");
    if (test->phase == 0) {
        want_pod(test, "u1", "");
        test->phase = 1;
    } else if (test->phase == 1 && container != NULL) {
        for (size_t i = 0; i < test->sim.count; i++) {
            sim_exit(&test->sim.things[i], 255);
        }
        sync_runtime_changed(test->sync);
        test->phase = 2;
    } else if (test->phase == 2 && container != NULL) {
        assert_int_equal(container->attempt, 1);
        struct sim_thing *sandbox = sim_find(&test->sim, container->sandbox);
        assert_non_null(sandbox);
        assert_int_equal(sandbox->attempt, 1);
        sync_world_end(test);
    }
}

static void a_lost_sandbox_is_made_again_under_a_new_name(void **state)
{
    (void)state;
    sync_world_run(reboot);
}

/* The runtime sends an event before its listing shows the change. Latency is measured in polls,
 * because a stall of the machine costs only one poll. */
static void late_picture(struct test *test)
{
    struct sim_thing *container = running(test, "u1");
    uint64_t now_ms = tt_clock_ms(tt_clock_real());
    test->polls++;
    if (test->phase == 0) {
        want_pod(test, "u1", "");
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

static void an_end_that_is_shown_late_is_seen_soon(void **state)
{
    (void)state;
    sync_world_run(late_picture);
}

/* One list call takes ten seconds, and then a container exits. The watchdog fires if the agent
 * idles for a multiple of that time. */
static void slow_list(struct test *test)
{
    struct sim_thing *container = running(test, "u1");
    if (test->phase == 0) {
        want_pod(test, "u1", "");
        test->phase = 1;
    } else if (test->phase == 1 && container != NULL) {
        test->sim.list_ms = 10000;
        sync_runtime_changed(test->sync);
        test->phase = 2;
    } else if (test->phase == 2 && test->sim.ahead_ms > 0) {
        test->sim.list_ms = 0;
        test->sim.is_gone = false;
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
        test->sim.is_gone = true; /* until the list call has failed */
    }
    slow_list(test);
}

static void the_runtime_is_asked_soon_after_a_slow_answer(void **state)
{
    (void)state;
    sync_world_run(slow_list);
}

static void the_runtime_is_asked_soon_after_a_timeout(void **state)
{
    (void)state;
    sync_world_run(failed_list);
}

static void want_pod_with_hooks(struct test *test, const char *uid, const char *extra)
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
        want_pod_with_hooks(test, "u1", "");
        test->phase = 1;
    } else if (test->phase == 1 && test->sim.execs == 1) {
        assert_non_null(running(test, "u1"));
        want_pod_with_hooks(test, "u1", DELETED_SLOWLY);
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
    const struct sim_thing *container = running(test, "u1");
    if (test->phase == 0) {
        test->sim.exec_code = 1;
        want_pod_with_hooks(test, "u1", "");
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

static void want_hooked_pods(struct test *test, const char *extra)
{
    for (unsigned i = 0; i < HOOKED_PODS; i++) {
        char uid[16];
        (void)snprintf(uid, sizeof uid, "h%u", i);
        want_pod_with_hooks(test, uid, extra);
    }
}

static void slow_stops(struct test *test)
{
    if (test->phase == 0) {
        want_hooked_pods(test, "");
        test->phase = 1;
    } else if (test->phase == 1 && test->sim.execs == HOOKED_PODS) {
        test->sim.execs_hang = true;
        want_hooked_pods(test, DELETED_SLOWLY);
        test->phase = 2;
    } else if (test->phase == 2 && test->sim.hanging_count == HOOKED_PODS) {
        want_pod(test, "u1", "");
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

static void stops_that_take_long_do_not_keep_other_pods_from_starting(void **state)
{
    (void)state;
    sync_world_run(slow_stops);
}

static void slow_starts(struct test *test)
{
    if (test->phase == 0) {
        test->sim.execs_hang = true;
        want_hooked_pods(test, "");
        test->phase = 1;
    } else if (test->phase == 1 && test->sim.hanging_count == HOOKED_PODS) {
        want_pod(test, "u1", "");
        test->phase = 2;
    } else if (test->phase == 2 && running(test, "u1") != NULL) {
        assert_int_equal(test->sim.hanging_count, HOOKED_PODS);
        sync_world_end(test);
    }
}

static void start_hooks_that_hang_do_not_keep_other_pods_from_starting(void **state)
{
    (void)state;
    sync_world_run(slow_starts);
}

static void deletion_in_hook(struct test *test)
{
    if (test->phase == 0) {
        test->sim.execs_hang = true;
        want_pod_with_hooks(test, "u1", "");
        sync_pods_complete(test->sync); /* a deleted pod's remaining files are still cleaned up */
        test->phase = 1;
    } else if (test->phase == 1 && test->sim.hanging_count == 1) {
        test->sim.execs_hang = false;
        want_pod_with_hooks(test, "u1", DELETED_SLOWLY);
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

static void want_sleeper(struct test *test, const char *extra)
{
    char json[512];
    int size = snprintf(json, sizeof json,
                        "{\"metadata\":{\"name\":\"p\",\"namespace\":\"d\",\"uid\":\"u1\"%s},"
                        "\"spec\":{\"containers\":[{\"name\":\"c\",\"image\":\"i:1\","
                        "\"lifecycle\":{\"postStart\":{\"sleep\":{\"seconds\":600}}}}]}}",
                        extra);
    sync_pod_changed(test->sync, tt_str(json, (size_t)size));
}

static void deletion_in_pause(struct test *test)
{
    if (test->phase == 0) {
        want_sleeper(test, "");
        sync_pods_complete(test->sync);
        test->phase = 1;
    } else if (test->phase == 1 && running(test, "u1") != NULL) {
        want_sleeper(test, DELETED);
        test->phase = 2;
    } else if (test->phase == 2 && test->sim.count == 0) {
        sync_pod_deleted(test->sync, TT_STR("u1"));
        test->phase = 3;
    } else if (test->phase == 3 && sync_pod_count(test->sync) == 0) {
        sync_world_end(test);
    }
}

static void a_pod_that_is_deleted_ends_the_pause_after_its_start(void **state)
{
    (void)state;
    sync_world_run(deletion_in_pause);
}

/* A removal that the runtime rejects is retried after a short backoff, not in a busy loop. */
static void refused_removal(struct test *test)
{
    uint64_t now_ms = tt_clock_ms(tt_clock_real());
    if (test->phase == 0) {
        want_pod(test, "u1", "");
        test->phase = 1;
    } else if (test->phase == 1 && running(test, "u1") != NULL) {
        test->sim.refusals = 2;
        test->began_ms = now_ms;
        want_pod(test, "u1", DELETED);
        test->phase = 2;
    } else if (test->phase == 2 && test->sim.count == 0) {
        assert_int_equal(test->sim.removals, 3);
        assert_true(now_ms >= test->began_ms + 2000);
        sync_world_end(test);
    }
}

static void a_refused_removal_is_tried_again_after_a_while(void **state)
{
    (void)state;
    sync_world_run(refused_removal);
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

static void a_long_name_of_the_host_reaches_containers_whole(void **state)
{
    (void)state;
    sync_world_run(host_of_pod);
}

static void want_class(struct test *test, const char *uid, const char *class)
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
        want_class(test, "u1", "nowhere");
        want_class(test, "u2", "boxed");
        test->phase = 1;
    } else if (test->phase == 1 && running(test, "u2") != NULL) {
        assert_string_equal(test->sim.handler, "kata");
        assert_int_equal(test->sim.count, 2); /* nothing was created for u1 */
        sync_world_end(test);
    }
}

static void the_class_of_a_pod_says_how_it_is_run(void **state)
{
    (void)state;
    sync_world_run(classes);
}

/* The agent shuts down while the runtime is unresponsive. */
static void end_without_runtime(struct test *test)
{
    if (test->phase == 0) {
        test->sim.is_gone = true;
        sync_runtime_changed(test->sync);
        sync_world_end(test); /* the pending list call fails during shutdown */
        test->phase = 1;
    }
}

static void an_agent_ends_while_its_runtime_is_gone(void **state)
{
    (void)state;
    sync_world_run(end_without_runtime);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_pod_lives_restarts_and_goes),
        cmocka_unit_test(a_new_agent_adopts_its_pods_and_removes_orphans),
        cmocka_unit_test(a_pod_that_does_not_fit_is_not_started),
        cmocka_unit_test(a_lost_sandbox_is_made_again_under_a_new_name),
        cmocka_unit_test(an_end_that_is_shown_late_is_seen_soon),
        cmocka_unit_test(the_runtime_is_asked_soon_after_a_slow_answer),
        cmocka_unit_test(the_runtime_is_asked_soon_after_a_timeout),
        cmocka_unit_test(hooks_run_after_the_start_and_before_the_stop),
        cmocka_unit_test(a_container_whose_start_hook_fails_is_stopped),
        cmocka_unit_test(stops_that_take_long_do_not_keep_other_pods_from_starting),
        cmocka_unit_test(start_hooks_that_hang_do_not_keep_other_pods_from_starting),
        cmocka_unit_test(a_pod_that_is_deleted_does_not_wait_for_its_start_hook),
        cmocka_unit_test(a_pod_that_is_deleted_ends_the_pause_after_its_start),
        cmocka_unit_test(a_refused_removal_is_tried_again_after_a_while),
        cmocka_unit_test(a_long_name_of_the_host_reaches_containers_whole),
        cmocka_unit_test(the_class_of_a_pod_says_how_it_is_run),
        cmocka_unit_test(an_agent_ends_while_its_runtime_is_gone),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
