/* Tests the limit on the work that the selectors of a Schedule or a Budget can cause. */
#include "lib/json/build.h"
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

/* Creates a Schedule or a Budget. `members` holds the members of its spec other than `targets`. */
static void create_owner(struct world *world, const char *kind, const char *members)
{
    TT_AUTO_BUF struct tt_buf json;
    tt_buf_init(&json, 1 << 20);
    tt_buf_printf(&json, "{\"metadata\":{\"name\":\"s\"},\"spec\":{%s,\"targets\":[", members);
    for (int i = 0; i < TARGETS; i++) {
        tt_buf_printf(&json, "%s{\"selector\":{\"matchLabels\":{", i > 0 ? "," : "");
        for (int k = 0; k < TERMS; k++) {
            tt_buf_printf(&json, "%s\"k%d\":\"\"", k > 0 ? "," : "", k);
        }
        tt_buf_c(&json, "}}}");
    }
    tt_buf_c(&json, "]}}");
    world_create(world, "cost.tutti.dev/v1", kind, "dev", json.ptr);
}

static void provision(struct tt_object *server)
{
    assert_true(tt_json_set(
        server->doc, server->root, "status",
        TT_JSON_BUILD(server->doc, "{provisionTime: %}", TT_IN("2027-01-01T00:00:00Z"))));
}

/* Runs a Server for an hour, because a Budget matches its selectors only once it is spent. */
static void spend_money(struct world *world)
{
    world->now_ms = UINT64_C(1799020800000); /* 2027-01-04 */
    world_add(world, tt_ledger_controller_new());
    world_create(world, "cost.tutti.dev/v1", "PriceBook", "",
                 "{\"metadata\":{\"name\":\"a\"},\"spec\":{\"prices\":[{\"provider\":\"lab\","
                 "\"sku\":\"big\",\"price\":1}]}}");
    world_create(world, "infra.tutti.dev/v1", "Server", "dev",
                 "{\"metadata\":{\"name\":\"db\"},\"spec\":{\"provider\":\"lab\",\"settings\":{"
                 "\"size\":\"big\"}}}");
    world_edit(world, world_ref("infra.tutti.dev", "servers", "dev", "db"), provision);
    world_settle(world);
    world->now_ms += 3600000;
}

static void assert_limit_exceeded(struct world *world, const char *resource)
{
    const struct tt_object_ref ref = world_ref("cost.tutti.dev", resource, "dev", "s");
    struct tt_view view;
    struct tt_pass *pass = world_pass(world);
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    yyjson_val *ready = yyjson_arr_get_first(tt_json_get(view.root, "status.conditions"));
    assert_true(tt_str_eq_c(tt_json_get_str(ready, "reason"), "LimitExceeded"));
    tt_pass_free(pass);
}

static void costly_selectors_are_reported(void **state)
{
    struct world *world = world_new();
    (void)state;
    spend_money(world);
    for (int i = 0; i < WORKLOADS; i++) {
        create_workload(world, i);
    }
    create_owner(world, "Schedule",
                 "\"timeZone\":\"UTC\",\"windows\":[{\"start\":\"08:00\",\"end\":\"18:00\"}]");
    create_owner(world, "Budget", "\"amount\":0.01");
    world_add(world, tt_schedule_controller_new());
    world_add(world, tt_budget_controller_new());
    world_settle(world);
    assert_limit_exceeded(world, "schedules");
    assert_limit_exceeded(world, "budgets");
    world_free(world);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(costly_selectors_are_reported)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
