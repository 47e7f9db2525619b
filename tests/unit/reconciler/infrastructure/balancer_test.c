/* A load balancer in a world of its own, where the test is the HAProxy: what holds an object that
 * is being deleted, and for how long. */
#include "reconciler/infrastructure/infrastructure.h"
#include "tests/unit/reconciler/outcome.h"

#define INFRA "infra.tutti.dev"

static struct tt_object_ref balancer_ref(void)
{
    return world_ref(INFRA, "loadbalancers", "", "lb");
}

static struct tt_object_ref backend_ref(void)
{
    return world_ref(INFRA, "loadbalancerbackends", "default", "a");
}

/* The HAProxy has the server; then both objects are deleted. */
static int setup(void **state)
{
    struct world *world = world_new();
    world_add(world, tt_balancer_controller_new());
    world_create(world, INFRA "/v1", "LoadBalancer", "",
                 "{\"metadata\":{\"name\":\"lb\"},\"spec\":{\"server\":\"10.0.0.5:9999\","
                 "\"backend\":\"web\",\"namespaces\":[\"*\"]}}");
    world_create(world, INFRA "/v1", "LoadBalancerBackend", "default",
                 "{\"metadata\":{\"name\":\"a\"},\"spec\":{\"loadBalancer\":\"lb\",\"address\":"
                 "\"10.0.0.1\",\"port\":80}}");
    world_settle(world);
    world_end_effect(world, balancer_ref(), "watch", 0, "{\"servers\":[]}");
    world_end_effect(world, balancer_ref(), "watch", 0,
                     "{\"servers\":[{\"name\":\"default.a\",\"address\":\"10.0.0.1:80\","
                     "\"state\":\"Up\",\"weight\":1,\"busy\":true}]}");
    world_delete(world, backend_ref());
    world_delete(world, balancer_ref());
    world_settle(world);
    *state = world;
    return 0;
}

static int teardown(void **state)
{
    world_free(*state);
    return 0;
}

static bool are_there(struct world *world)
{
    struct tt_pass *pass = world_pass(world);
    struct tt_object_ref balancer = balancer_ref(), backend = backend_ref();
    struct tt_view a, b;
    assert_int_equal(tt_pass_get(pass, &balancer, &a, NULL), 0);
    assert_int_equal(tt_pass_get(pass, &backend, &b, NULL), 0);
    tt_pass_free(pass);
    assert_true((a.item != NULL) == (b.item != NULL)); /* they go together */
    return a.item != NULL;
}

static void stay_silent(struct world *world)
{
    world_end_effect(world, balancer_ref(), "watch", TT_EUNAVAILABLE, "");
}

static void pass_time(struct world *world, uint64_t ms)
{
    world->now_ms += ms;
    world_settle(world);
}

static void one_that_is_gone_for_good_holds_nobody_for_ever(void **state)
{
    struct world *world = *state;
    stay_silent(world);
    pass_time(world, 200000);
    stay_silent(world);
    assert_true(are_there(world));
    pass_time(world, 200000);
    assert_false(are_there(world));
}

/* It was there until a moment ago, and its server still works. */
static void one_that_is_silent_for_a_moment_is_waited_for(void **state)
{
    struct world *world = *state;
    pass_time(world, 400000);
    world_end_effect(world, balancer_ref(), "watch", 0,
                     "{\"servers\":[{\"name\":\"default.a\",\"address\":\"10.0.0.1:80\","
                     "\"state\":\"Out\",\"weight\":1,\"busy\":true}]}");
    stay_silent(world);
    assert_true(are_there(world));
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {TEST(one_that_is_gone_for_good_holds_nobody_for_ever),
                                       TEST(one_that_is_silent_for_a_moment_is_waited_for)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
