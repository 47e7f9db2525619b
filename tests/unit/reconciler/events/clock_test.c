/* Tests the retention and the maximum age of events when the wall clock jumps. */
#include "tests/unit/reconciler/events/leader.h"

enum { HOUR_MS = 3600000 };

static uint64_t event_count(struct world *world)
{
    TT_AUTO(tt_version) version = tt_store_version(world->store);
    struct tt_topic topic;
    assert_int_equal(tt_topic_find(version, TT_STR("a"), TT_STR("in"), &topic, NULL), TT_OK);
    struct tt_stream_info info = tt_stream_info(version, tt_str_c(topic.stream));
    return info.next - info.first;
}

static void events_expire_only_after_a_clock_step_has_lasted(void **state)
{
    struct leader leader = {.world = world_new()};
    struct world *world = leader.world;
    (void)state;
    test_raise(world->store, &world->index);
    world_add(world, tt_topic_controller_new());
    leader_create(&leader, "Topic", "a", "in", "'retention':'24h'");
    leader_publish(&leader, "a", (struct test_events){.count = 3});
    world_run(world);
    world_set_clock(world, WORLD_YEAR_MS);
    assert_int_equal(event_count(world), 3);
    world->now_ms += HOUR_MS;
    world_run(world);
    assert_int_equal(event_count(world), 0);
    world_free(world);
}

static void reject(struct leader *leader, struct tt_webhook_call *call)
{
    (void)leader;
    call->status = 503;
}

static void max_age_applies_while_the_store_clock_is_ahead(void **state)
{
    struct leader leader;
    leader_init(&leader, *state);
    struct world *world = leader.world;
    leader.on_request = reject;
    leader_create_targets(&leader, "a");
    leader_create(&leader, "Subscription", "a", "s",
                  "'topic':'in','delivery':{'maxAge':'1m'},'target':{'service':{'name':'web'}}");
    uint64_t start_ms = world->now_ms;
    world->now_ms += WORLD_YEAR_MS;
    leader_publish(&leader, "a", (struct test_events){.count = 1});
    world->now_ms = start_ms;
    for (uint64_t due_ms; (due_ms = leader_observe(&leader)) < start_ms + HOUR_MS;) {
        world->now_ms = due_ms > world->now_ms ? due_ms : world->now_ms;
        leader_run_pass(&leader, COMMIT_APPLIED);
        while (leader.call_count > 0) {
            assert_true(world->now_ms < start_ms + HOUR_MS / 2);
            leader_respond(&leader, 0);
        }
    }
    assert_true(world->now_ms >= start_ms + 60000);
    leader_free(&leader);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(events_expire_only_after_a_clock_step_has_lasted),
        cmocka_unit_test(max_age_applies_while_the_store_clock_is_ahead),
    };
    return cmocka_run_group_tests(tests, leader_setup, leader_teardown);
}
