/* Tests the removal of the events of deleted Topics. */
#include "tests/unit/reconciler/events/leader.h"

enum { TOPICS_PER_ROUND = 8 /* more than one pass removes */, ROUNDS = 4, DELAY_MS = 1000 };

static void abandon_stream(struct leader *leader, const char *ns)
{
    leader_create(leader, "Topic", ns, "in", "");
    leader_publish(leader, ns, (struct test_events){.count = 1});
    world_delete(leader->world, world_ref(TT_EVENTS_GROUP, "topics", ns, "in"));
}

static uint64_t stored_size(const struct world *world, const char *ns)
{
    TT_AUTO(tt_version) version = tt_store_version(world->store);
    return tt_stream_group_size(version, tt_str_c(ns));
}

static bool step(struct world *world)
{
    world_observe(world);
    world->now_ms += DELAY_MS;
    return world_step(world, 0);
}

static void a_busy_namespace_does_not_starve_later_ones(void **state)
{
    struct leader leader = {.world = world_new()};
    struct world *world = leader.world;
    (void)state;
    test_raise(world->store, &world->index);
    world_add(world, tt_stream_collector_new());
    abandon_stream(&leader, "z");
    assert_true(stored_size(world, "z") > 0);
    for (int round = 0; round < ROUNDS; round++) {
        char ns[16]; /* sorts before those of the earlier rounds */
        (void)snprintf(ns, sizeof ns, "a%d", ROUNDS - round);
        for (int i = 0; i < TOPICS_PER_ROUND; i++) {
            abandon_stream(&leader, ns);
        }
        assert_true(step(world));
    }
    assert_int_equal(stored_size(world, "z"), 0);
    assert_true(stored_size(world, "") > 0);
    while (step(world)) {
    }
    assert_int_equal(stored_size(world, ""), 0);
    world_free(world);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_busy_namespace_does_not_starve_later_ones),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
