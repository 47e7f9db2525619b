/* Tests KPIs from changes of objects to the report, on a virtual clock. */
#include "model/kpi/report.h"
#include "reconciler/engine/cost/ledger.h"
#include "reconciler/kpi/kpi.h"
#include "tests/unit/reconciler/settle.h"

#define MONDAY UINT64_C(1799020800000) /* 2027-01-04T00:00:00Z */
#define FLOW   "workflow.tutti.dev"
#define READY  "'replicas':1,'updatedReplicas':1,'readyReplicas':1,'availableReplicas':1"
#define STUCK  "'replicas':2,'updatedReplicas':1,'readyReplicas':1,'availableReplicas':1"
enum { ROLLOUTS, WORKFLOWS };

static int setup(void **state)
{
    struct world *world = *state = world_new();
    world->now_ms = MONDAY;
    world_add(world, tt_kpi_rollout_controller_new());
    world_add(world, tt_kpi_workflow_controller_new());
    world_add(world, tt_kpi_cleanup_controller_new());
    world_create(world, "v1", "Namespace", "", "{\"metadata\":{\"name\":\"shop\"}}");
    return 0;
}

static int teardown(void **state)
{
    world_free(*state);
    return 0;
}

/* Stores an object without admission, or deletes it if `json` is NULL. ' stands for ". */
static void put(struct world *world, const char *key, const char *json)
{
    struct tt_pass *pass = world_pass(world);
    const struct tt_item *old = tt_version_get(pass->version, tt_str_c(key));
    char *text = tt_arena_printf(pass->arena, "%s", json != NULL ? json : "");
    for (char *c = text; (c = strchr(c, '\'')) != NULL;) {
        *c = '"';
    }
    pass->writes[pass->write_count++] =
        (struct tt_pass_write){.kind = json != NULL ? TT_OP_PUT : TT_OP_DELETE,
                               .key = tt_str_c(key),
                               .mod_revision = old != NULL ? old->mod_revision : 0,
                               .json = tt_str_c(text),
                               .splice = json != NULL ? sizeof "{'metadata':{" - 1 : 0};
    world_commit(world, pass);
    world_observe(world);
}

static void deploy(struct world *world, const char *name, int version, const char *status)
{
    char key[128], json[512], now[TT_TIME_TEXT_SIZE], committed[TT_TIME_TEXT_SIZE];
    tt_time_format(world->now_ms, now);
    tt_time_format(world->now_ms - 600000, committed);
    snprintf(key, sizeof key, "o/apps/deployments/shop/%s", name);
    snprintf(json, sizeof json,
             "{'metadata':{'creationTimestamp':'%s','annotations':{'tutti.dev/commit':'%d',"
             "'tutti.dev/commit-time':'%s'}},'spec':{'replicas':1,'template':{'v':%d}},"
             "'status':{%s}}",
             now, version, committed, version, status);
    put(world, key, json);
}

static void finish(struct world *world, const char *name, const char *phase, uint64_t end_ms)
{
    char key[128], json[512], start[TT_TIME_TEXT_SIZE], end[TT_TIME_TEXT_SIZE];
    tt_time_format_micro((end_ms - 2500) * 1000, start);
    tt_time_format_micro(end_ms * 1000, end);
    snprintf(key, sizeof key, "o/" FLOW "/executions/shop/%s", name);
    snprintf(json, sizeof json,
             "{'metadata':{'a':1},'status':{'phase':'%s','startTime':'%s','completionTime':'%s'}}",
             phase, start, end);
    put(world, key, json);
}

static void declare(struct world *world, const char *metric, const char *target, int window_days)
{
    char json[256];
    snprintf(json, sizeof json,
             "{\"metadata\":{\"generateName\":\"k\"},\"spec\":{\"metric\":\"%s\",\"target\":\"%s\","
             "\"windowDays\":%d}}",
             metric, target, window_days);
    world_create(world, TT_KPI_GROUP "/v1", "KPI", "shop", json);
}

/* Lets the batches be written, and returns the number of transactions. */
static uint64_t flush(struct world *world)
{
    uint64_t index = world->index;
    for (int i = 0; i < 4; i++) {
        world->now_ms += TT_KPI_BATCH_MS;
        world->passes = 0;
        world_run(world);
    }
    return world->index - index;
}

static void go_to(struct world *world, uint64_t day, uint64_t hour)
{
    flush(world);
    world->now_ms = MONDAY + day * TT_DAY_MS + hour * TT_HOUR_MS;
}

static void fail_over(struct world *world)
{
    for (size_t i = 0; i < world->controller_count; i++) {
        tt_controller_reset(world->controllers[i]);
    }
    world_show_all(world);
}

static uint64_t count_rows(struct world *world)
{
    TT_AUTO(tt_version) version = tt_store_version(world->store);
    return tt_version_count_range(version, TT_STR(TT_KPI_PREFIX), TT_STR(TT_KPI_PREFIX "~"));
}

/* Prints the value, the samples, the statuses of the last days, and the days on target. */
static void print_result(void *ctx, const struct tt_kpi_result *result)
{
    const struct tt_kpi_value *window = &result->windows[0];
    if (!window->has_data && result->name.len == 0) {
        return;
    }
    tt_buf_printf(ctx, "%s ", tt_kpi_metrics[result->metric].name);
    tt_buf_printf(ctx, window->has_data ? "%.4g (%d)" : "none", window->value,
                  (int)window->samples);
    for (size_t age = result->day_count; result->name.len > 0 && age-- > 0;) {
        tt_buf_printf(ctx, "%s%c", age + 1 == result->day_count ? " " : "",
                      ".+-"[result->statuses[age]]);
    }
    tt_buf_printf(ctx, result->name.len > 0 ? " %d\n" : "\n", (int)result->days_on_target);
}

/* Compares the report with `golden`. Without KPIs, it lists the metrics that have data. */
static void expect(struct world *world, size_t day_count, const char *golden)
{
    TT_AUTO(tt_version) version = tt_store_version(world->store);
    TT_AUTO_BUF struct tt_buf out;
    tt_buf_init(&out, 1 << 20);
    tt_buf_c(&out, "\n");
    const struct tt_kpi_query query = {.version = version,
                                       .ns = TT_STR("shop"),
                                       .now_ms = world->now_ms,
                                       .day_count = day_count,
                                       .is_declared_only = day_count > 1,
                                       .may_read_costs = true,
                                       .each = print_result,
                                       .ctx = &out};
    assert_int_equal(tt_kpi_evaluate(&query), 0);
    assert_string_equal(out.ptr + 1, golden);
}

/* The team deploys on weekdays. The first week has a failure and an outage. */
static void test_thirty_days_on_target(void **state)
{
    struct world *world = *state;
    for (int day = 0; day <= 39; day++) {
        go_to(world, (uint64_t)day, 12);
        if (day == 2) {
            deploy(world, "web", 100, "'replicas':1");
            go_to(world, 2, 14);
        }
        if (day % 7 < 5) {
            deploy(world, "web", day, READY);
        }
    }
    flush(world);
    declare(world, "DeploymentFrequency", "5/week", 7);
    declare(world, "LeadTime", "10m", 1);
    declare(world, "ChangeFailureRate", "10%", 7);
    declare(world, "TimeToRestore", "1h", 7);
    declare(world, "WorkflowSuccessRate", "99%", 7);
    declare(world, "Availability", "99.9%", 1);
    expect(world, 42,
           "DeploymentFrequency 0.7143 (5) ..++++++++++++++++++++++++++++++++++++++++ 39\n"
           "LeadTime 600 (1) ..+++++..+++++..+++++..+++++..+++++..+++++ 29\n"
           "ChangeFailureRate 0 (5) ..++-------+++++++++++++++++++++++++++++++ 30\n"
           "TimeToRestore none ....-------............................... 0\n"
           "WorkflowSuccessRate none .......................................... 0\n"
           "Availability 100 (0) ..++-+++++++++++++++++++++++++++++++++++++ 36\n");

    /* On Monday morning, the day's deployment is yet to come. By Tuesday, it is missing. */
    go_to(world, 42, 8);
    expect(world, 2,
           "DeploymentFrequency 0.7143 (5) ++ 42\nLeadTime none .. 30\n"
           "ChangeFailureRate 0 (4) ++ 33\nTimeToRestore none .. 0\n"
           "WorkflowSuccessRate none .. 0\nAvailability 100 (0) ++ 39\n");
    go_to(world, 43, 8);
    assert_int_equal(flush(world), 0); /* idle days cause no writes */
    expect(world, 2,
           "DeploymentFrequency 0.4286 (3) -- 0\nLeadTime none .. 30\n"
           "ChangeFailureRate 0 (3) ++ 34\nTimeToRestore none .. 0\n"
           "WorkflowSuccessRate none .. 0\nAvailability 100 (0) ++ 40\n");
}

static void test_changes_within_one_batch_survive_failed_commits(void **state)
{
    struct world *world = *state;
    deploy(world, "web", 1, READY);
    deploy(world, "web", 2, STUCK);
    deploy(world, "web", 1, STUCK);
    finish(world, "a", "Succeeded", world->now_ms);
    world->now_ms += 500;
    for (size_t i = ROLLOUTS; i <= WORKFLOWS; i++) {
        TT_AUTO(tt_pass) lost = world_pass(world);
        assert_int_equal(tt_controller_reconcile(world->controllers[i], lost, TT_STR("shop"), NULL),
                         TT_OK);
        assert_true(lost->write_count > 0);
    }
    deploy(world, "web", 1, READY);
    put(world, "o/apps/deployments/shop/web", NULL);
    assert_int_equal(flush(world), 2);
    expect(world, 1,
           "DeploymentFrequency 2 (2)\nLeadTime 600 (1)\nChangeFailureRate 33.33 (3)\n"
           "TimeToRestore 0.5 (1)\nWorkflowSuccessRate 100 (1)\nWorkflowDuration 2.5 (1)\n"
           "Availability 100 (0)\n");
}

static void test_a_new_leader_counts_everything_once(void **state)
{
    struct world *world = *state;
    char name[16];
    for (int i = 0; i < 200; i++) {
        snprintf(name, sizeof name, "n%d", i);
        deploy(world, name, 1, READY);
        finish(world, name, i < 150 ? "Succeeded" : i < 198 ? "Failed" : "Aborted", MONDAY);
    }
    assert_int_equal(flush(world), 3);
    fail_over(world);
    assert_int_equal(flush(world), 0);

    finish(world, "n0", "Succeeded", MONDAY); /* an edit */
    put(world, "o/" FLOW "/executions/shop/late", "{'metadata':{'a':1},'status':{}}");
    finish(world, "late", "TimedOut", world->now_ms);
    finish(world, "instant", "Failed", MONDAY);
    deploy(world, "n0", 2, READY);
    put(world, "o/apps/deployments/shop/n1", NULL);
    uint64_t rows = count_rows(world);
    fail_over(world);
    flush(world);
    assert_int_equal(count_rows(world), rows - 1);
    expect(world, 1,
           "DeploymentFrequency 201 (201)\nLeadTime 600 (201)\nChangeFailureRate 0 (201)\n"
           "WorkflowSuccessRate 75 (200)\nWorkflowDuration 2.5 (150)\nAvailability 100 (0)\n");
}

/* A server can become the leader before it has applied its predecessor's last entries. */
static void test_a_leader_that_catches_up_counts_nothing_again(void **state)
{
    struct world *world = *state;
    deploy(world, "web", 1, READY);
    deploy(world, "web", 2, STUCK);
    deploy(world, "web", 1, READY);
    deploy(world, "gone", 1, READY);
    deploy(world, "back", 1, READY);
    put(world, "o/apps/deployments/shop/gone", NULL);
    put(world, "o/apps/deployments/shop/back", NULL);
    deploy(world, "back", 1, READY);
    finish(world, "a", "Succeeded", world->now_ms);
    assert_int_equal(flush(world), 2);
    for (size_t i = 0; i < world->controller_count; i++) {
        tt_controller_reset(world->controllers[i]);
    }
    world->cursor.next_revision = 1;
    world_observe(world);
    assert_int_equal(flush(world), 0);
}

static void test_an_open_failure_misses_the_time_to_restore(void **state)
{
    struct world *world = *state;
    declare(world, "ChangeFailureRate", "0%", 7);
    declare(world, "TimeToRestore", "30m", 7);
    deploy(world, "web", 1, READY);
    deploy(world, "web", 2, STUCK);
    flush(world);
    expect(world, 2, "ChangeFailureRate 0 (1) .+ 0\nTimeToRestore none .. 0\n");
    go_to(world, 0, 1);
    assert_int_equal(flush(world), 1);
    expect(world, 2, "ChangeFailureRate 50 (2) .- 0\nTimeToRestore none .- 0\n");
}

static void test_availability_spans_days_and_clock_jumps(void **state)
{
    struct world *world = *state;
    declare(world, "Availability", "100%", 1);
    deploy(world, "web", 1, "'replicas':1"); /* not measured before it has been available */
    go_to(world, 1, 6);
    deploy(world, "web", 1, READY);
    go_to(world, 3, 18);
    deploy(world, "web", 1, "'replicas':1");
    go_to(world, 5, 3);
    deploy(world, "web", 1, READY);
    go_to(world, 5, 12);
    expect(world, 6, "Availability 75 (0) .++--- 0\n");

    /* The engine's timers are monotonic, so only the report's clock is set back here. */
    go_to(world, 9000, 0);
    deploy(world, "web", 2, READY);
    flush(world);
    world->now_ms = MONDAY + 7 * TT_DAY_MS + 1;
    expect(world, 8, "Availability 100 (0) .++---++ 1\n");
}

static void test_savings_come_from_the_ledger(void **state)
{
    struct world *world = *state;
    const struct tt_ledger_target target = {
        .ns = TT_STR("shop"), .kind = TT_STR("Server"), .name = TT_STR("db")};
    world_create(world, "cost.tutti.dev/v1", "PriceBook", "",
                 "{\"metadata\":{\"name\":\"a\"},\"spec\":{\"prices\":[{\"provider\":\"lab\","
                 "\"sku\":\"big\",\"price\":1}]}}");
    declare(world, "Savings", "50%", 1);
    for (int64_t running = 1; running >= 0; running--) {
        const struct tt_ledger_state now = {.running = running,
                                            .baseline = 1,
                                            .rate = TT_MONEY_ONE,
                                            .is_priced = true,
                                            .decision = TT_STR("Schedule/a")};
        struct tt_pass *pass = world_pass(world);
        assert_int_equal(tt_pass_ledger_record(pass, &target, &now, world->now_ms, NULL), TT_OK);
        world_commit(world, pass);
        go_to(world, 1, 6);
    }
    go_to(world, 1, 24);
    expect(world, 4, "Savings none .-+. 1\n");
    go_to(world, 380, 1);
    expect(world, 2, "Savings 100 (0) ++ 379\n");
}

static void test_records_are_bounded_and_end_with_their_namespace(void **state)
{
    struct world *world = *state;
    for (int day = 0; day < TT_KPI_DAYS_MAX + 3; day++) {
        go_to(world, (uint64_t)day, 1);
        deploy(world, "web", day, READY);
    }
    flush(world);
    assert_int_equal(count_rows(world), TT_KPI_DAYS_MAX + 2);
    finish(world, "a", "Failed", world->now_ms);
    put(world, "o/apps/deployments/shop/web", NULL);
    put(world, "o/core/namespaces//shop", NULL);
    world_create(world, "v1", "Namespace", "", "{\"metadata\":{\"name\":\"shop\"}}");
    expect(world, 1, "");
    flush(world);
    assert_int_equal(count_rows(world), 0);
}

int main(void)
{
#define TEST(function) cmocka_unit_test_setup_teardown(function, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(test_thirty_days_on_target),
        TEST(test_changes_within_one_batch_survive_failed_commits),
        TEST(test_a_new_leader_counts_everything_once),
        TEST(test_a_leader_that_catches_up_counts_nothing_again),
        TEST(test_an_open_failure_misses_the_time_to_restore),
        TEST(test_availability_spans_days_and_clock_jumps),
        TEST(test_savings_come_from_the_ledger),
        TEST(test_records_are_bounded_and_end_with_their_namespace),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
