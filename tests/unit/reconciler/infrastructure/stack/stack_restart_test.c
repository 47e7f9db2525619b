/* Tests the Stack controller in the engine of a server that has not loaded its custom kinds yet. */
#include <sched.h>

#include "api/admission/definitions.h"
#include "store/direct.h"
#include "tests/unit/reconciler/infrastructure/stack/stack_world.h"

enum { WAIT_MS_MAX = 30000, TICKS = 20 };

/* A controller whose passes show that the engine has had time to reconcile the Stack. */
struct ticker {
    struct tt_controller base;
    _Atomic unsigned count;
};

static int tick(struct tt_controller *base, struct tt_pass *pass, const struct tt_view *view,
                struct tt_err *err)
{
    (void)view, (void)err;
    TT_CONTAINER_OF(base, struct ticker, base)->count++;
    pass->requeue_after_ms = 1;
    return TT_OK;
}

static void create_stack_with_custom_resource(struct world *world)
{
    tt_store_mark(world->store, TT_MARK_DEFINITIONS, TT_STR(TT_DEFINITIONS_PREFIX));
    world_create(world, TT_DEFINITION_GROUP "/v1", "CustomResourceDefinition", "",
                 "{\"metadata\":{\"name\":\"doors.x.io\"},\"spec\":{\"group\":\"x.io\","
                 "\"scope\":\"Namespaced\",\"names\":{\"plural\":\"doors\",\"kind\":\"Door\"},"
                 "\"versions\":[{\"name\":\"v1\",\"served\":true,\"storage\":true,"
                 "\"schema\":{\"openAPIV3Schema\":{\"type\":\"object\"}}}]}}");
    TT_AUTO(tt_version) version = tt_store_version(world->store);
    tt_definitions_load(world->registry, version);
    world_create(world, STACK, "Stack", "default",
                 "{\"metadata\":{\"name\":\"shop\"},\"spec\":{\"resources\":[{\"name\":\"a\","
                 "\"object\":{\"apiVersion\":\"x.io/v1\",\"kind\":\"Door\"}}]}}");
}

static void controller_waits_for_custom_kinds(void **state)
{
    struct world *world = *state;
    const struct tt_object_ref door = world_ref("x.io", "doors", "default", "a");
    struct ticker ticker = {.base = {.name = "ticker",
                                     .resource = {.group = "infra.tutti.dev", .plural = "stacks"},
                                     .reconcile_object = tick}};
    struct tt_controller *controllers[] = {world->controllers[0], &ticker.base};
    create_stack_with_custom_resource(world);
    tt_registry_define(world->registry, NULL, 0, 0); /* as after a restart */
    struct tt_direct *direct = tt_direct_new(world->store, tt_clock_real());
    const struct tt_engine_config config = {.store = world->store,
                                            .proposer = tt_direct_proposer(direct),
                                            .cluster = tt_direct_cluster(direct),
                                            .registry = world->registry,
                                            .clock = tt_clock_real(),
                                            .actor = TT_STR("test"),
                                            .controllers = controllers,
                                            .controller_count = 2};
    struct tt_engine *engine = NULL;
    uint64_t created = revision_of(world, stack_ref());
    uint64_t end_ms = tt_clock_ms(config.clock) + WAIT_MS_MAX;
    assert_int_equal(tt_engine_new(&config, &engine, NULL), TT_OK);
    while (ticker.count < TICKS && tt_clock_ms(config.clock) < end_ms) {
        (void)sched_yield();
    }
    uint64_t before_load = revision_of(world, stack_ref());
    TT_AUTO(tt_version) version = tt_store_version(world->store);
    tt_definitions_load(world->registry, version);
    while (!exists(world, door) && tt_clock_ms(config.clock) < end_ms) {
        (void)sched_yield();
    }
    tt_engine_free(engine);
    tt_direct_free(direct);
    assert_true(ticker.count >= TICKS);
    assert_int_equal(before_load, created); /* the Stack was not reported as invalid */
    assert_true(exists(world, door));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(controller_waits_for_custom_kinds, setup, teardown)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
