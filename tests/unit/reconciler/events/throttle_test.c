/* Tests, in virtual time, that the work which a loop or a dead subscriber causes is bounded, and
 * that neither other namespaces nor short chains wait for it. Commits take no time here, so only
 * the throttle slows a loop. */
#include "tests/unit/reconciler/events/leader.h"

#include "base/intmath.h"
#include "reconciler/events/throttle.h"
#include "tests/unit/reconciler/capacity.h"

#define TO_OUT  "'topic':'in','target':{'topic':{'name':'out'}}"
#define TO_FLOW "'topic':'in','target':{'workflow':{'stateMachine':'flow'}}"
#define TO_WEB  "'topic':'in','target':{'service':{'name':'web'}}"
enum { PASSES_MAX = 5000 };

static void run_for(struct leader *leader, uint64_t duration_ms)
{
    struct world *world = leader->world;
    uint64_t until_ms = world->now_ms + duration_ms;
    for (uint64_t due_ms; (due_ms = leader_observe(leader)) <= until_ms;) {
        world->now_ms = tt_u64_max(world->now_ms, due_ms);
        leader_run_pass(leader, COMMIT_APPLIED);
        assert_true(leader->pass_count < PASSES_MAX);
    }
    world->now_ms = until_ms;
}

/* Returns the stored number of deliveries, which is ahead of the status. */
static uint64_t delivered(struct leader *leader, const char *ns, const char *name)
{
    TT_AUTO(tt_pass) pass = world_pass(leader->world);
    TT_AUTO_PROGRESS struct tt_progress progress = {.pending = NULL};
    const struct tt_view view = leader_subscription(pass, ns, name);
    struct tt_subscription subscription;
    tt_subscription_open(pass->version, view.item, view.root, &subscription);
    assert_int_equal(tt_progress_load(&subscription, pass->arena, &progress, NULL), TT_OK);
    return progress.delivered;
}

static bool has_reason(struct leader *leader, const char *ns, const char *name, const char *reason)
{
    TT_AUTO(tt_pass) pass = world_pass(leader->world);
    const struct tt_view view = leader_subscription(pass, ns, name);
    yyjson_val *ready = yyjson_arr_get_first(tt_json_get(view.root, "status.conditions"));
    return tt_str_eq_c(tt_json_get_str(ready, "reason"), reason);
}

static void a_loop_is_slow_and_its_neighbour_does_not_wait(void **state)
{
    static const char *const names[] = {"a", "b", "c", "d", "e", "f"};
    struct leader leader;
    leader_init(&leader, *state);
    leader_create_targets(&leader, "loop");
    leader_create_targets(&leader, "shop");
    leader_create(&leader, "Subscription", "shop", "s", TO_OUT);
    for (size_t i = 0; i < 6; i++) {
        leader_create(&leader, "Subscription", "loop", names[i],
                      i < 3 ? TO_OUT : "'topic':'out','target':{'topic':{'name':'in'}}");
    }
    leader_publish(&leader, "loop", (struct test_events){.count = 1});
    run_for(&leader, 5000); /* the events triple at each hop, and use up the burst */
    size_t commit_count = leader.commit_count, pass_count = leader.pass_count;
    uint64_t total = 0;
    for (unsigned i = 0; i < 20; i++) {
        leader_publish(&leader, "shop", (struct test_events){.id = i, .count = 1, .hops = 8});
        run_for(&leader, 0);
        assert_int_equal(delivered(&leader, "shop", "s"), i + 1);
        run_for(&leader, 1000);
    }
    for (size_t i = 0; i < 6; i++) {
        total += delivered(&leader, "loop", names[i]);
    }
    assert_in_range(total, 5000, 10000); /* of 64 million */
    assert_in_range(leader.commit_count - commit_count, 1, 20 * 25);
    assert_in_range(leader.pass_count - pass_count, 1, 20 * 100);
    assert_true(has_reason(&leader, "loop", "a", "Throttled") ||
                has_reason(&leader, "loop", "d", "Throttled"));
    assert_true(has_reason(&leader, "shop", "s", "Ready"));
    leader_free(&leader);
}

static void throttled_subscriptions_take_turns_and_recover(void **state)
{
    static const char *const names[] = {"a", "b", "c", "d"};
    struct leader leader;
    uint64_t before[4];
    leader_init(&leader, *state);
    leader_create_targets(&leader, "loop");
    for (size_t i = 0; i < 4; i++) {
        leader_create(&leader, "Subscription", "loop", names[i], TO_OUT);
    }
    leader_publish(&leader, "loop", (struct test_events){.count = 800, .hops = 8});
    run_for(&leader, 2000);
    for (size_t i = 0; i < 4; i++) {
        before[i] = delivered(&leader, "loop", names[i]);
    }
    run_for(&leader, 8000);
    for (size_t i = 0; i < 4; i++) { /* a quarter of 195 each second, give or take a turn */
        assert_in_range(delivered(&leader, "loop", names[i]) - before[i], 390 - 20, 390 + 20);
        assert_true(has_reason(&leader, "loop", names[i], "Throttled"));
    }
    run_for(&leader, 10000);
    for (size_t i = 0; i < 4; i++) {
        assert_int_equal(delivered(&leader, "loop", names[i]), 800);
        assert_true(has_reason(&leader, "loop", names[i], "Ready"));
    }
    assert_true(leader_observe(&leader) == UINT64_MAX);
    leader_free(&leader);
}

static void the_burst_depends_on_hops_size_and_target(void **state)
{
    static const struct {
        const char *spec;
        struct test_events events;
        uint64_t expected;
    } cases[] = {
        {TO_OUT, {.count = 500, .hops = 0}, 500},
        {TO_OUT, {.count = 500, .hops = 15}, 390},
        {TO_OUT, {.count = 50, .hops = 15, .data_size = 9 << 10}, 10},
        {TO_FLOW, {.count = 50, .hops = 15}, 35},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct leader leader;
        leader_init(&leader, *state);
        leader_create_targets(&leader, "loop");
        leader_create(&leader, "Subscription", "loop", "s", cases[i].spec);
        leader_publish(&leader, "loop", cases[i].events);
        run_for(&leader, 20);
        assert_in_range(delivered(&leader, "loop", "s"), cases[i].expected, cases[i].expected + 1);
        leader_free(&leader);
    }
}

/* Each order has events with 0 to 3 hops, as in docs/examples/choreography. */
static void a_short_chain_never_waits(void **state)
{
    static const struct {
        bool starts_workflows;
        unsigned orders_per_s;
    } cases[] = {{false, 2500}, {true, 250}};
    (void)state;
    for (size_t i = 0; i < 2; i++) {
        struct tt_map *buckets = tt_map_new(1, tt_free);
        struct throttle throttle;
        throttle_init(&throttle, buckets, TT_STR("shop"));
        for (uint64_t n = 0; n < 4 * 60 * cases[i].orders_per_s; n++) {
            uint64_t cost = throttle_cost((int64_t)(n % 4), 500, cases[i].starts_workflows);
            assert_true(throttle_spend(&throttle, cost, 1, n / 4 / cases[i].orders_per_s * 1000));
        }
        throttle_fini(&throttle);
        assert_int_equal(tt_map_count(buckets), 0);
        tt_map_free(buckets);
    }
}

static void a_deleted_subscription_returns_its_turn(void **state)
{
    struct tt_map *buckets = tt_map_new(1, tt_free);
    struct throttle deleted, kept;
    (void)state;
    throttle_init(&deleted, buckets, TT_STR("loop"));
    throttle_init(&kept, buckets, TT_STR("loop"));
    assert_true(throttle_spend(&deleted, THROTTLE_BURST, 1, 0));
    assert_false(throttle_spend(&deleted, THROTTLE_BURST, 1, 0));
    throttle_fini(&deleted);
    assert_true(throttle_spend(&kept, THROTTLE_TOKENS_PER_MS, 1, 1));
    assert_false(throttle_spend(&kept, 1, 1, 1));
    throttle_fini(&kept);
    tt_map_free(buckets);
}

static void a_subscriber_that_hangs_leaves_requests_for_its_neighbour(void **state)
{
    struct leader leader;
    leader_init(&leader, *state);
    leader_create_targets(&leader, "dead");
    leader_create_targets(&leader, "shop");
    leader_create(&leader, "Subscription", "dead", "a", TO_WEB ",'delivery':{'maxConcurrency':64}");
    leader_create(&leader, "Subscription", "dead", "b", TO_WEB ",'delivery':{'maxConcurrency':64}");
    leader_create(&leader, "Subscription", "shop", "s", TO_WEB);
    leader_publish(&leader, "dead", (struct test_events){.count = 200});
    run_for(&leader, 2000);
    size_t hanging_count = leader.call_count;
    assert_int_equal(hanging_count, 72); /* three quarters of the requests to Services */
    leader_publish(&leader, "shop", (struct test_events){.count = 16});
    run_for(&leader, 0);
    assert_int_equal(leader.call_count, hanging_count + 16);
    leader_free(&leader);
}

static void a_drained_backlog_leaves_no_memory_behind(void **state)
{
    enum { COUNT = 200 };
    struct leader leader;
    leader_init(&leader, *state);
    struct tt_controller *controller = leader.world->controllers[0];
    leader_create_targets(&leader, "shop");
    leader_create(&leader, "Subscription", "shop", "s", TO_WEB);
    leader_publish(&leader, "shop", (struct test_events){.count = COUNT, .key = "a"});
    run_for(&leader, 2000);
    assert_true(tt_subscription_cache_size(controller) > COUNT * sizeof(struct tt_pending));
    while (leader.call_count > 0) {
        leader.calls[0]->status = 204;
        leader_respond(&leader, 0);
        run_for(&leader, 10);
    }
    run_for(&leader, 5000);
    assert_int_equal(delivered(&leader, "shop", "s"), COUNT);
    assert_in_range(tt_subscription_cache_size(controller), 1, 1024);
    leader_free(&leader);
}

static void delivery_waits_above_the_hard_limit(void **state)
{
    struct leader leader;
    leader_init(&leader, *state);
    leader_create_targets(&leader, "shop");
    leader_create(&leader, "Subscription", "shop", "s", TO_WEB);
    leader_publish(&leader, "shop", (struct test_events){.count = 1});
    world_fill(leader.world, "shop", 21);
    world_add_tenants(leader.world, "shop");
    tt_store_set_limits(leader.world->store, (struct tt_store_limits){.per_namespace = 1});
    run_for(&leader, 2000);
    assert_int_equal(leader.call_count, 0);
    assert_true(has_reason(&leader, "shop", "s", "StoreLimitExceeded"));
    world_delete(leader.world, world_ref("", "configmaps", "shop", "m0"));
    run_for(&leader, 2000);
    assert_int_equal(leader.call_count, 1);
    leader_respond(&leader, 0);
    leader_free(&leader);
}

static void backlog_that_fills_the_share_is_still_forwarded(void **state)
{
    enum { COUNT = 31, DATA_SIZE = 100000 }; /* all that fits in three quarters of 4 MiB */
    struct leader leader;
    leader_init(&leader, *state);
    tt_store_set_disk_size(leader.world->store, 64 << 20);
    leader_create_targets(&leader, "shop");
    leader_create(&leader, "Subscription", "shop", "s", TO_OUT);
    for (unsigned id = 0; id < COUNT; id++) {
        leader_publish(&leader, "shop",
                       (struct test_events){.id = id, .count = 1, .data_size = DATA_SIZE});
    }
    run_for(&leader, 2000);
    assert_true(delivered(&leader, "shop", "s") > 0);
    leader_free(&leader);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_loop_is_slow_and_its_neighbour_does_not_wait),
        cmocka_unit_test(throttled_subscriptions_take_turns_and_recover),
        cmocka_unit_test(the_burst_depends_on_hops_size_and_target),
        cmocka_unit_test(a_short_chain_never_waits),
        cmocka_unit_test(a_deleted_subscription_returns_its_turn),
        cmocka_unit_test(a_subscriber_that_hangs_leaves_requests_for_its_neighbour),
        cmocka_unit_test(a_drained_backlog_leaves_no_memory_behind),
        cmocka_unit_test(backlog_that_fills_the_share_is_still_forwarded),
        cmocka_unit_test(delivery_waits_above_the_hard_limit),
    };
    return cmocka_run_group_tests(tests, leader_setup, leader_teardown);
}
