/* Tests when the agent plans a pod's volumes again, which also renews their tokens. */
#include "tests/unit/agent/pod/sync_world.h"

#include "agent/pod/sync_internal.h"

static void set_mounting_pod(struct test *test, const char *metadata)
{
    TT_AUTO_FREE char *json = tt_xasprintf(
        "{\"metadata\":{\"name\":\"p\",\"namespace\":\"d\",\"uid\":\"u1\"%s},\"spec\":{"
        "\"containers\":[{\"name\":\"c\",\"image\":\"i:1\"}],"
        "\"volumes\":[{\"name\":\"v\",\"configMap\":{\"name\":\"m\",\"optional\":true}}]}}",
        metadata);
    sync_pod_changed(test->sync, tt_str_c(json));
}

/* Starts the pod, and returns true once when it runs. Ends the test at the next refresh. */
static bool has_just_started(struct test *test)
{
    const struct sync_pod *sp =
        test->phase == 1 ? tt_map_get(test->sync->pods, TT_STR("u1")) : NULL;
    if (test->phase == 0) {
        set_mounting_pod(test, "");
        test->phase++;
    } else if (sp != NULL && sp->steps == 0 && running(test, "u1") != NULL) {
        test->lookups = 0;
        test->phase++;
        return true;
    } else if (test->phase == 2 && test->lookups > 0) {
        sync_world_end(test);
    }
    return false;
}

static void step_restart(struct test *test)
{
    if (has_just_started(test)) {
        sync_close(test->sync, sync_world_ignore, NULL);
        test->sync = new_sync(test);
        set_mounting_pod(test, "");
    }
}

static void a_restarted_agent_refreshes_volumes(void **state)
{
    (void)state;
    sync_world_run(step_restart);
}

static void step_relist(struct test *test)
{
    if (has_just_started(test)) {
        sync_pod_unlisted(test->sync, TT_STR("u1"));
        set_mounting_pod(test, "");
    }
}

static void a_pod_that_is_listed_again_is_refreshed(void **state)
{
    (void)state;
    sync_world_run(step_relist);
}

static void step_termination(struct test *test)
{
    if (has_just_started(test)) {
        set_mounting_pod(test, ",\"deletionTimestamp\":\"2999-01-01T00:00:00Z\","
                               "\"deletionGracePeriodSeconds\":200000");
        sync_token_changed(test->sync, TT_STR("u1"));
    }
}

static void a_pod_is_refreshed_during_a_long_grace_period(void **state)
{
    (void)state;
    sync_world_run(step_termination);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_restarted_agent_refreshes_volumes),
        cmocka_unit_test(a_pod_that_is_listed_again_is_refreshed),
        cmocka_unit_test(a_pod_is_refreshed_during_a_long_grace_period),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
