/* Tests that an agent that is killed and restarted recovers the progress of its containers. */
#include "tests/unit/agent/pod/sync_world.h"

#include <stdio.h>

#include "agent/pod/milestones.h"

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

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(interrupted_post_start_hook_is_rerun),
        cmocka_unit_test(passed_startup_probe_is_not_rerun),
        cmocka_unit_test(unparsable_pod_keeps_running),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
