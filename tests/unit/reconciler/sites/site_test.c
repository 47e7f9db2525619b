/* Tests sites that send heartbeats, become unreachable and recover. */
#include "model/kinds/site/site_status.h"
#include "reconciler/sites/sites.h"
#include "tests/unit/reconciler/settle.h"

static int setup(void **state)
{
    struct world *world = world_new();
    world_add(world, tt_site_controller_new());
    world_create(world, "site.tutti.dev/v1", "Site", "", "{\"metadata\":{\"name\":\"shop\"}}");
    *state = world;
    return 0;
}

static int teardown(void **state)
{
    world_free(*state);
    return 0;
}

/* Asserts the Ready condition, given as "status reason". */
static void check_ready(struct world *world, const char *expected)
{
    struct tt_pass *pass = world_pass(world);
    const struct tt_object_ref ref = world_ref("site.tutti.dev", "sites", "", "shop");
    struct tt_view view;
    char text[64] = "";
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    yyjson_val *ready = yyjson_arr_get_first(tt_json_get(view.root, "status.conditions"));
    (void)snprintf(text, sizeof text, "%.*s %.*s", TT_STR_ARG(tt_json_get_str(ready, "status")),
                   TT_STR_ARG(tt_json_get_str(ready, "reason")));
    tt_pass_free(pass);
    assert_string_equal(text, expected);
}

static void send_heartbeat(struct tt_object *site)
{
    int64_t last = tt_json_mut_get_i64(site->root, "status.heartbeat", 0);
    assert_true(tt_json_set(site->doc, site->root, "status.heartbeat",
                            yyjson_mut_sint(site->doc, last + 1)));
}

static void site_is_ready_while_it_sends_heartbeats(void **state)
{
    struct world *world = *state;
    world_settle(world);
    check_ready(world, "Unknown NotJoined");
    for (int i = 0; i < 5; i++) {
        world_edit(world, world_ref("site.tutti.dev", "sites", "", "shop"), send_heartbeat);
        world_settle(world);
        check_ready(world, "True HeartbeatReceived");
        world->now_ms += 20000;
        world_settle(world);
        check_ready(world, "True HeartbeatReceived");
    }
    world->now_ms += 10001;
    world_settle(world);
    check_ready(world, "Unknown HeartbeatMissed");
    world_edit(world, world_ref("site.tutti.dev", "sites", "", "shop"), send_heartbeat);
    world_settle(world);
    check_ready(world, "True HeartbeatReceived");
}

static void report_failure(struct tt_object *site)
{
    assert_true(tt_json_set_str(site->doc, site->root, "status.message",
                                TT_STR(TT_SITE_API_FAILED ": Unauthorized")));
}

static void failure_of_the_api_server_is_shown_after_the_timeout(void **state)
{
    struct world *world = *state;
    world_edit(world, world_ref("site.tutti.dev", "sites", "", "shop"), send_heartbeat);
    world_settle(world);
    world_edit(world, world_ref("site.tutti.dev", "sites", "", "shop"), report_failure);
    world_settle(world);
    check_ready(world, "True HeartbeatReceived");
    world->now_ms += 30001;
    world_settle(world);
    check_ready(world, "Unknown APIServerUnavailable");
}

static void heartbeat_that_is_dated_in_the_future_times_out(void **state)
{
    struct world *world = *state;
    world->wall_offset_ms = WORLD_YEAR_MS;
    world_edit(world, world_ref("site.tutti.dev", "sites", "", "shop"), send_heartbeat);
    world_settle(world);
    world_set_clock(world, 0);
    check_ready(world, "True HeartbeatReceived");
    world->now_ms += 30001;
    world_settle(world);
    check_ready(world, "Unknown HeartbeatMissed");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(heartbeat_that_is_dated_in_the_future_times_out, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(site_is_ready_while_it_sends_heartbeats, setup, teardown),
        cmocka_unit_test_setup_teardown(failure_of_the_api_server_is_shown_after_the_timeout, setup,
                                        teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
