/* Tests the limit on the work that a Schedule's selectors can cause. */
#include "reconciler/cost/cost.h"
#include "tests/unit/reconciler/settle.h"

enum { TARGETS = 32, TERMS = 256, LABELS = 256, WORKLOADS = 360 };

static void create_workload(struct world *world, int number)
{
    TT_AUTO_BUF struct tt_buf json;
    tt_buf_init(&json, 1 << 20);
    tt_buf_printf(&json, "{\"metadata\":{\"name\":\"w%d\",\"labels\":{", number);
    for (int i = 0; i < LABELS; i++) {
        tt_buf_printf(&json, "%s\"l%d\":\"\"", i > 0 ? "," : "", i);
    }
    tt_buf_c(&json, "}},\"spec\":{\"selector\":{\"matchLabels\":{\"a\":\"b\"}},\"template\":{"
                    "\"metadata\":{\"labels\":{\"a\":\"b\"}},\"spec\":{\"containers\":[{"
                    "\"name\":\"c\",\"image\":\"i\"}]}}}}");
    world_create(world, "apps/v1", "Deployment", "dev", json.ptr);
}

static void create_schedule(struct world *world)
{
    TT_AUTO_BUF struct tt_buf json;
    tt_buf_init(&json, 1 << 20);
    tt_buf_c(&json, "{\"metadata\":{\"name\":\"s\"},\"spec\":{\"timeZone\":\"UTC\",\"windows\":[{"
                    "\"start\":\"08:00\",\"end\":\"18:00\"}],\"targets\":[");
    for (int i = 0; i < TARGETS; i++) {
        tt_buf_printf(&json, "%s{\"selector\":{\"matchLabels\":{", i > 0 ? "," : "");
        for (int k = 0; k < TERMS; k++) {
            tt_buf_printf(&json, "%s\"k%d\":\"\"", k > 0 ? "," : "", k);
        }
        tt_buf_c(&json, "}}}");
    }
    tt_buf_c(&json, "]}}");
    world_create(world, "cost.tutti.dev/v1", "Schedule", "dev", json.ptr);
}

static void costly_selectors_are_reported(void **state)
{
    struct world *world = world_new();
    const struct tt_object_ref ref = world_ref("cost.tutti.dev", "schedules", "dev", "s");
    struct tt_view view;
    (void)state;
    for (int i = 0; i < WORKLOADS; i++) {
        create_workload(world, i);
    }
    create_schedule(world);
    world_add(world, tt_schedule_controller_new());
    world_settle(world);
    struct tt_pass *pass = world_pass(world);
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    yyjson_val *ready = yyjson_arr_get_first(tt_json_get(view.root, "status.conditions"));
    assert_string_equal(yyjson_get_str(yyjson_obj_get(ready, "reason")), "LimitExceeded");
    tt_pass_free(pass);
    world_free(world);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(costly_selectors_are_reported)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
