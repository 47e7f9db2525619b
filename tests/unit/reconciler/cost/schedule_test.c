/* Tests Schedules and Budgets whose selectors exceed their limit, or whose time zone is missing. */
#include "base/zone.h"
#include "lib/json/build.h"
#include "model/patch/three_way.h"
#include "reconciler/cost/cost.h"
#include "tests/unit/reconciler/settle.h"

enum { TARGETS = 32, TERMS = 256, LABELS = 256, WORKLOADS = 360 };

static bool is_zone_missing;

__typeof__(tt_zone_read) __real_tt_zone_read, __wrap_tt_zone_read;
int __wrap_tt_zone_read(struct tt_str name, struct tt_zone **ret_zone, struct tt_err *err)
{
    return __real_tt_zone_read(is_zone_missing ? TT_STR("Missing") : name, ret_zone, err);
}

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

static void assert_ready_reason(struct world *world, const char *resource, const char *reason)
{
    const struct tt_object_ref ref = world_ref("cost.tutti.dev", resource, "dev", "s");
    struct tt_view view;
    struct tt_pass *pass = world_pass(world);
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    yyjson_val *ready = yyjson_arr_get_first(tt_json_get(view.root, "status.conditions"));
    assert_true(tt_str_eq_c(tt_json_get_str(ready, "reason"), reason));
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
    assert_ready_reason(world, "schedules", "LimitExceeded");
    assert_ready_reason(world, "budgets", "LimitExceeded");
    world_free(world);
}

static void a_list_of_targets_that_exceeds_the_memory_is_reported(void **state)
{
    struct world *world = world_new();
    (void)state;
    spend_money(world);
    for (int i = 0; i < 36; i++) {
        TT_AUTO_FREE char *json =
            tt_xasprintf("{\"metadata\":{\"name\":\"w%d\",\"annotations\":{\"" TT_STACK_ANNOTATION
                         "\":\"dev/%0*d\"}},\"spec\":{\"provider\":\"lab\"}}",
                         i, 250000, 0);
        world_create(world, "infra.tutti.dev/v1", "Server", "dev", json);
    }
    create_owner(world, "Schedule",
                 "\"timeZone\":\"UTC\",\"windows\":[{\"start\":\"08:00\",\"end\":\"18:00\"}]");
    create_owner(world, "Budget", "\"amount\":0.01");
    world_add(world, tt_schedule_controller_new());
    world_add(world, tt_budget_controller_new());
    for (size_t i = 1; i <= 2; i++) {
        struct tt_pass *pass = world_pass_for(world, i, TT_STR("dev/s"));
        struct tt_err err;
        tt_err_init(&err);
        assert_non_null(tt_arena_alloc(pass->arena, 56 << 20)); /* replaces 230 more Servers */
        assert_int_equal(tt_controller_reconcile(world->controllers[i], pass, pass->key, &err), 0);
        world_commit(world, pass);
    }
    assert_ready_reason(world, "schedules", "LimitExceeded");
    assert_ready_reason(world, "budgets", "LimitExceeded");
    world_free(world);
}

static int count_stop(void *ctx, const struct tt_view *bound, struct tt_err *err)
{
    (void)err;
    *(size_t *)ctx += tt_view_i64(bound, "spec.max", 1) == 0;
    return TT_OK;
}

/* Advances the clock by `hours`, and returns how many bounds then stop their target. */
static size_t count_stops_after(struct world *world, uint64_t hours)
{
    const struct tt_object_ref all = world_ref("cost.tutti.dev", "scalingbounds", "dev", "");
    size_t count = 0;
    world->now_ms += hours * 3600000;
    world_run(world);
    TT_AUTO(tt_pass) pass = world_pass(world);
    assert_int_equal(tt_pass_each(pass, &all, count_stop, &count, NULL), 0);
    return count;
}

static void select_servers(struct tt_object *schedule)
{
    yyjson_mut_val *targets = tt_json_mut_get(schedule->root, "spec.targets");
    assert_non_null(yyjson_mut_arr_replace(
        targets, 0, TT_JSON_BUILD(schedule->doc, "{kinds: [%], selector: {}}", TT_IN("Server"))));
}

static void a_schedule_over_the_limit_keeps_its_stops_until_they_end(void **state)
{
    struct world *world = world_new();
    (void)state;
    spend_money(world); /* it is now 01:00 */
    create_owner(world, "Schedule",
                 "\"timeZone\":\"UTC\",\"windows\":[{\"start\":\"08:00\",\"end\":\"18:00\"}]");
    world_edit(world, world_ref("cost.tutti.dev", "schedules", "dev", "s"), select_servers);
    world_add(world, tt_schedule_controller_new());
    world_show_all(world);
    assert_int_equal(count_stops_after(world, 0), 1);
    for (int i = 0; i < WORKLOADS; i++) {
        create_workload(world, i);
    }
    assert_int_equal(count_stops_after(world, 1), 1);
    assert_ready_reason(world, "schedules", "LimitExceeded");
    assert_int_equal(count_stops_after(world, 7), 0);
    assert_int_equal(count_stops_after(world, 10), 0); /* closed again */
    world_free(world);
}

static void a_schedule_without_its_zone_keeps_its_stops_until_they_end(void **state)
{
    struct world *world = world_new();
    (void)state;
    spend_money(world); /* it is now 01:00 */
    create_owner(world, "Schedule",
                 "\"timeZone\":\"UTC\",\"windows\":[{\"start\":\"08:00\",\"end\":\"18:00\"}]");
    world_edit(world, world_ref("cost.tutti.dev", "schedules", "dev", "s"), select_servers);
    world_add(world, tt_schedule_controller_new());
    world_show_all(world);
    assert_int_equal(count_stops_after(world, 0), 1);
    is_zone_missing = true;
    world_create(world, "infra.tutti.dev/v1", "Server", "dev",
                 "{\"metadata\":{\"name\":\"new\"},\"spec\":{\"provider\":\"lab\"}}");
    assert_int_equal(count_stops_after(world, 1), 1);
    assert_ready_reason(world, "schedules", "UnknownTimeZone");
    assert_int_equal(count_stops_after(world, 5), 1);
    assert_int_equal(count_stops_after(world, 1), 0);
    assert_int_equal(count_stops_after(world, 11), 0); /* the window has closed */
    is_zone_missing = false;
    assert_int_equal(count_stops_after(world, 1), 2);
    world_free(world);
}

static void instance_targets_share_a_limit_on_scans(void **state)
{
    enum { LARGE_COUNT = 16, LARGE_SIZE = 250000, SCANNED_SIZE_MAX = 64 << 20 };
    struct world *world = world_new();
    TT_AUTO_BUF struct tt_buf json;
    (void)state;
    tt_buf_init(&json, 1 << 20);
    for (int i = 0; i < LARGE_COUNT; i++) {
        tt_buf_reset(&json);
        tt_buf_printf(&json,
                      "{\"metadata\":{\"name\":\"s%d\",\"annotations\":{\"a\":\"%0*d\"}},\"spec\":{"
                      "\"timeZone\":\"UTC\",\"windows\":[{\"start\":\"08:00\",\"end\":\"18:00\"}],"
                      "\"targets\":[",
                      i, LARGE_SIZE, 0);
        for (int k = 0; k < TARGETS; k++) {
            tt_buf_printf(&json,
                          "%s{\"aws\":{\"region\":\"eu-central-1\",\"tags\":{\"a\":\"%d\"},"
                          "\"credentialsSecretRef\":{\"name\":\"aws\"}}}",
                          k > 0 ? "," : "", k);
        }
        tt_buf_c(&json, "]}}");
        world_create(world, "cost.tutti.dev/v1", "Schedule", "dev", json.ptr);
    }
    world_add(world, tt_schedule_controller_new());
    struct tt_pass *pass = world_pass_for(world, 0, TT_STR("dev/s0"));
    assert_int_equal(tt_controller_reconcile(world->controllers[0], pass, pass->key, NULL), 0);
    assert_in_range(pass->scanned_size, SCANNED_SIZE_MAX,
                    SCANNED_SIZE_MAX + 2 * LARGE_COUNT * LARGE_SIZE);
    struct tt_str status = pass->writes[pass->write_count - 1].json;
    assert_true(tt_str_find_str(status, TT_STR("use fewer targets")) >= 0);
    tt_pass_free(pass);
    world_free(world);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(costly_selectors_are_reported),
        cmocka_unit_test(a_list_of_targets_that_exceeds_the_memory_is_reported),
        cmocka_unit_test(a_schedule_over_the_limit_keeps_its_stops_until_they_end),
        cmocka_unit_test(instance_targets_share_a_limit_on_scans),
        cmocka_unit_test(a_schedule_without_its_zone_keeps_its_stops_until_they_end),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
