/* Sites that report, fall silent and come back. */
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

/* "status reason" of the condition Ready. */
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

static void beat(struct tt_object *site)
{
    int64_t last = tt_json_mut_get_i64(site->root, "status.heartbeat", 0);
    assert_true(tt_json_set(site->doc, site->root, "status.heartbeat",
                            yyjson_mut_sint(site->doc, last + 1)));
}

static void a_site_is_known_while_it_reports(void **state)
{
    struct world *world = *state;
    world_settle(world);
    check_ready(world, "Unknown NotJoined");
    for (int i = 0; i < 5; i++) {
        world_edit(world, world_ref("site.tutti.dev", "sites", "", "shop"), beat);
        world_settle(world);
        check_ready(world, "True HeartbeatReceived");
        world->now_ms += 20000;
        world_settle(world);
        check_ready(world, "True HeartbeatReceived");
    }
    world->now_ms += 10001;
    world_settle(world);
    check_ready(world, "Unknown HeartbeatMissed");
    world_edit(world, world_ref("site.tutti.dev", "sites", "", "shop"), beat);
    world_settle(world);
    check_ready(world, "True HeartbeatReceived");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_site_is_known_while_it_reports, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
