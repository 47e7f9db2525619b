/* Tests the phases of an Activator and the ScalingBound that it keeps. */
#include "lib/json/build.h"
#include "reconciler/containers/containers.h"
#include "tests/unit/reconciler/settle.h"

#define ACTIVATOR  world_ref("network.tutti.dev", "activators", "default", "web")
#define DEPLOYMENT world_ref("apps", "deployments", "default", "web")
#define SCHEDULE   world_ref("cost.tutti.dev", "schedules", "default", "office")

static void add_autoscaler(struct world *world)
{
    world_create(world, "autoscaling/v2", "HorizontalPodAutoscaler", "default",
                 "{\"metadata\":{\"name\":\"web\"},\"spec\":{\"minReplicas\":0,\"maxReplicas\":3,"
                 "\"scaleTargetRef\":{\"apiVersion\":\"apps/v1\",\"kind\":\"Deployment\","
                 "\"name\":\"web\"}}}");
}

static int set_up(void **state)
{
    struct world *world = *state = world_new();
    world_add(world, tt_activator_controller_new());
    world_create(world, "apps/v1", "Deployment", "default",
                 "{\"metadata\":{\"name\":\"web\"},\"spec\":{\"replicas\":0,\"selector\":"
                 "{\"matchLabels\":{\"a\":\"b\"}},\"template\":{\"metadata\":{\"labels\":"
                 "{\"a\":\"b\"}},\"spec\":{\"containers\":[{\"name\":\"c\",\"image\":\"i\"}]}}}}");
    world_create(world, "v1", "Service", "default",
                 "{\"metadata\":{\"name\":\"web\"},\"spec\":{\"selector\":{\"a\":\"b\"},"
                 "\"ports\":[{\"port\":80}]}}");
    return 0;
}

static int tear_down(void **state)
{
    world_free(*state);
    return 0;
}

static int append_source(void *ctx, const struct tt_view *bound, struct tt_err *err)
{
    (void)err;
    tt_buf_printf(ctx, " %.*s", TT_STR_ARG(tt_view_str(bound, "spec.source")));
    return TT_OK;
}

/* Lets `ms` pass and compares the phase, followed by the sources of the bounds. */
static void expect(struct world *world, uint64_t ms, const char *expected)
{
    world->now_ms += ms;
    world_run(world);
    TT_AUTO(tt_pass) pass = world_pass(world);
    TT_AUTO_BUF struct tt_buf text;
    struct tt_view view;
    const struct tt_object_ref ref = ACTIVATOR;
    const struct tt_object_ref bounds = world_ref("cost.tutti.dev", "scalingbounds", "default", "");
    tt_buf_init(&text, 256);
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), TT_OK);
    tt_buf_str(&text, view.item != NULL ? tt_view_str(&view, "spec.phase") : TT_STR("none"));
    assert_int_equal(tt_pass_each(pass, &bounds, append_source, &text, NULL), TT_OK);
    assert_string_equal(text.ptr, expected);
}

static void report(struct tt_object *object)
{
    int64_t next = tt_json_mut_get_i64(object->root, "status.request", 0) + 1;
    assert_true(tt_json_set(object->doc, object->root, "status.request",
                            yyjson_mut_sint(object->doc, next)));
}

static void stop(struct tt_object *object, const char *source, const char *owner)
{
    yyjson_mut_val *bounds = TT_JSON_BUILD(object->doc, "[{name: %, source: %, owner: %, max: %}]",
                                           TT_IN("stop"), TT_IN(source), TT_IN(owner), TT_IN(0));
    assert_true(tt_json_set(object->doc, object->root, "status.scaling.bounds", bounds));
}

static void stop_by_budget(struct tt_object *object)
{
    stop(object, "Budget", "Budget/monthly");
}

static void stop_by_schedule(struct tt_object *object)
{
    stop(object, "Schedule", "Schedule/office");
}

static void open_window(struct tt_object *object)
{
    assert_true(tt_json_set_str(object->doc, object->root, "status.state", TT_STR("Open")));
}

static void close_window(struct tt_object *object)
{
    assert_true(tt_json_set_str(object->doc, object->root, "status.state", TT_STR("Closed")));
}

static void bound_lasts_until_the_service_has_drained(void **state)
{
    struct world *world = *state;
    expect(world, 0, "none");
    add_autoscaler(world);
    expect(world, 0, "Idle");
    world_edit(world, ACTIVATOR, report);
    expect(world, 0, "Active Idle");
    expect(world, 299000, "Active Idle");
    expect(world, 1000, "Draining Idle");
    world_edit(world, ACTIVATOR, report);
    expect(world, 3000, "Active Idle");
    expect(world, 300000, "Draining Idle");
    expect(world, 3000, "Idle");
    world_edit(world, ACTIVATOR, report);
    expect(world, 0, "Active Idle");
    world_delete(world, world_ref("autoscaling", "horizontalpodautoscalers", "default", "web"));
    expect(world, 0, "none");
}

static void budget_refuses_the_wake(void **state)
{
    struct world *world = *state;
    add_autoscaler(world);
    world_edit(world, DEPLOYMENT, stop_by_budget);
    expect(world, 0, "Refused");
    world_edit(world, ACTIVATOR, report);
    expect(world, 0, "Refused");
}

static void schedule_wakes_on_request_only_in_a_window(void **state)
{
    struct world *world = *state;
    world_create(world, "cost.tutti.dev/v1", "Schedule", "default",
                 "{\"metadata\":{\"name\":\"office\"},\"spec\":{\"timeZone\":\"UTC\",\"start\":"
                 "\"OnRequest\",\"windows\":[{\"start\":\"08:00\",\"end\":\"18:00\"}],"
                 "\"targets\":[{\"selector\":{}}]}}");
    world_edit(world, DEPLOYMENT, stop_by_schedule);
    expect(world, 0, "Refused");
    world_edit(world, SCHEDULE, open_window);
    expect(world, 0, "Idle");
    world_edit(world, ACTIVATOR, report);
    expect(world, 0, "Active Schedule");
    world_edit(world, SCHEDULE, close_window);
    expect(world, 0, "Refused");
}

static void autoscalers_are_scanned_once_for_all_targets(void **state)
{
    enum { COUNT = 8, LARGE_SIZE = 100000 };
    struct world *world = *state;
    TT_AUTO_FREE char *large = tt_xasprintf(
        "{\"metadata\":{\"name\":\"large\",\"annotations\":{\"a\":\"%0*d\"}},\"spec\":{"
        "\"minReplicas\":0,\"maxReplicas\":3,\"scaleTargetRef\":{\"apiVersion\":\"apps/v1\","
        "\"kind\":\"Deployment\",\"name\":\"web\"}}}",
        LARGE_SIZE, 0);
    world_create(world, "autoscaling/v2", "HorizontalPodAutoscaler", "default", large);
    for (int i = 0; i < COUNT; i++) {
        TT_AUTO_FREE char *json = tt_xasprintf(
            "{\"metadata\":{\"name\":\"d%d\"},\"spec\":{\"selector\":{\"matchLabels\":{\"a\":"
            "\"b\"}},\"template\":{\"metadata\":{\"labels\":{\"a\":\"b\"}},\"spec\":{"
            "\"containers\":[{\"name\":\"c\",\"image\":\"i\"}]}}}}",
            i);
        world_create(world, "apps/v1", "Deployment", "default", json);
    }
    expect(world, 0, "Idle");
    TT_AUTO(tt_pass) pass = world_pass_for(world, 0, TT_STR("default/web"));
    assert_int_equal(tt_controller_reconcile(world->controllers[0], pass, pass->key, NULL), 0);
    assert_in_range(pass->scanned_size, LARGE_SIZE, 2 * LARGE_SIZE);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(bound_lasts_until_the_service_has_drained, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(autoscalers_are_scanned_once_for_all_targets, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(budget_refuses_the_wake, set_up, tear_down),
        cmocka_unit_test_setup_teardown(schedule_wakes_on_request_only_in_a_window, set_up,
                                        tear_down)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
