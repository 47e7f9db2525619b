/* Tests that gated requests yield to a scheduled pod on a node with four CPUs. */
#include "tests/unit/agent/pod/sync_world.h"

#include "agent/pod/sync_internal.h"
#include "model/kinds/workloads/node_reservation.h"

static void set_direct_pod(struct test *test, int cpu, bool is_gated)
{
    TT_AUTO_FREE char *json = tt_xasprintf(
        "{\"metadata\":{\"name\":\"p\",\"namespace\":\"d\",\"uid\":\"u\",\"annotations\":{%s}},"
        "\"spec\":{\"containers\":[{\"name\":\"c\",\"image\":\"i:1\","
        "\"resources\":{\"requests\":{\"cpu\":\"%d\"}}}]}}",
        is_gated ? "\"" TT_ALLOCATION_GATE_ANNOTATION "\":\"true\"" : "", cpu);
    sync_pod_changed(test->sync, tt_str_c(json));
}

static struct sync_pod *direct_pod(struct test *test)
{
    return tt_map_get(test->sync->pods, TT_STR("u"));
}

/* Requests three CPUs, and then delivers a scheduled pod together with the removal of the gate. */
static void step_race(struct test *test)
{
    const struct sync_pod *sp = direct_pod(test);
    if (test->phase == 0) {
        set_direct_pod(test, 3, true);
        test->phase++;
    } else if (test->phase == 1 && ++test->polls == 10) {
        set_pod(test, "scheduled", "");
        set_direct_pod(test, 3, false);
        test->phase++;
    } else if (running(test, "scheduled") != NULL &&
               (sp->resize.is_deferred || strcmp(sp->rejected_reason, "OutOfcpu") == 0)) {
        sync_world_end(test);
    }
}

static void gated_pod_yields(void **state)
{
    (void)state;
    sync_world_run(step_race);
}

static void step_resize(struct test *test)
{
    if (direct_pod(test) == NULL) {
        set_direct_pod(test, 1, false);
    } else if (direct_pod(test)->containers[0].sized_id[0] != '\0') {
        step_race(test);
    }
}

static void gated_resize_yields(void **state)
{
    (void)state;
    sync_world_run(step_resize);
}

static void step_expiry(struct test *test)
{
    if (running(test, "u") != NULL) {
        assert_true(test->sim.ahead_ms >= 3000);
        sync_world_end(test);
        return;
    }
    test->sim.ahead_ms += 500;
    test->sync->pass_due_ms = 0; /* its timer follows the real clock */
    set_direct_pod(test, 1, true);
}

static void gate_expires(void **state)
{
    (void)state;
    sync_world_run(step_expiry);
}

/* Keeps a pod gated for 10 seconds, and then deletes it while a scheduled pod arrives. */
static void step_unapproved(struct test *test)
{
    bool is_deleted = test->sim.ahead_ms >= 10000;
    TT_AUTO_FREE char *json = tt_xasprintf(
        "{\"metadata\":{%s\"name\":\"p\",\"namespace\":\"d\",\"uid\":\"u\",\"annotations\":{"
        "\"" TT_ALLOCATION_GATE_ANNOTATION "\":\"new\"}},\"spec\":{\"containers\":[{\"name\":\"c\","
        "\"image\":\"i:1\",\"resources\":{\"requests\":{\"cpu\":\"3\"}}}]}}",
        is_deleted ? "\"deletionTimestamp\":\"2020-01-01T00:00:00Z\"," : "");
    test->sim.ahead_ms += is_deleted ? 0 : 500;
    test->sync->pass_due_ms = 0;
    sync_pod_changed(test->sync, tt_str_c(json));
    assert_true(is_deleted || !direct_pod(test)->is_admitted);
    if (running(test, "scheduled") != NULL) {
        sync_world_end(test);
    } else if (direct_pod(test)->is_admitted && test->phase++ == 0) {
        set_pod(test, "scheduled", "");
    }
}

static void unapproved_pod_is_never_allocated(void **state)
{
    (void)state;
    sync_world_run(step_unapproved);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(gated_pod_yields),
        cmocka_unit_test(gated_resize_yields),
        cmocka_unit_test(gate_expires),
        cmocka_unit_test(unapproved_pod_is_never_allocated),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
