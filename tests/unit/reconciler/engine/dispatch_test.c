/* Tests how the engine divides its thread between a slow controller and a fast one. */
#include <sched.h>

#include "store/direct.h"
#include "tests/unit/reconciler/settle.h"

enum { KEYS = 20, SLOW_MS = 300, WAIT_MS_MAX = 30000 };

struct counter {
    struct tt_controller base;
    struct world *world;
    struct counter *slow; /* NULL: this is the slow controller */
    _Atomic unsigned count;
    unsigned slow_count; /* of the slow controller, at the last pass */
};

static int count_pass(struct tt_controller *base, struct tt_pass *pass, const struct tt_view *view,
                      struct tt_err *err)
{
    struct counter *self = TT_CONTAINER_OF(base, struct counter, base);
    (void)pass, (void)view, (void)err;
    if (self->slow == NULL) {
        self->world->now_ms += SLOW_MS; /* only the engine's thread uses this clock */
    } else {
        self->slow_count = self->slow->count;
    }
    self->count++;
    return TT_OK;
}

static void fast_keys_do_not_each_wait_for_a_slow_pass(void **state)
{
    struct world *world = world_new();
    const struct tt_controller base = {
        .name = "slow", .resource = {.plural = "configmaps"}, .reconcile_object = count_pass};
    struct counter slow = {.base = base, .world = world}, fast = {.base = base, .slow = &slow};
    struct tt_controller *controllers[] = {&slow.base, &fast.base};
    (void)state;
    fast.base.name = "fast";
    for (int i = 0; i < KEYS; i++) {
        TT_AUTO_FREE char *json = tt_xasprintf("{\"metadata\":{\"name\":\"a%d\"}}", i);
        world_create(world, "v1", "ConfigMap", "kube-system", json);
    }
    struct tt_direct *direct = tt_direct_new(world->store, tt_clock_real());
    const struct tt_engine_config config = {.store = world->store,
                                            .proposer = tt_direct_proposer(direct),
                                            .cluster = tt_direct_cluster(direct),
                                            .registry = world->registry,
                                            .clock = &world->clock,
                                            .actor = TT_STR("test"),
                                            .controllers = controllers,
                                            .controller_count = 2};
    struct tt_engine *engine = NULL;
    uint64_t end_ms = tt_clock_ms(tt_clock_real()) + WAIT_MS_MAX;
    assert_int_equal(tt_engine_new(&config, &engine, NULL), TT_OK);
    while ((slow.count < KEYS || fast.count < KEYS) && tt_clock_ms(tt_clock_real()) < end_ms) {
        (void)sched_yield();
    }
    tt_engine_free(engine);
    tt_direct_free(direct);
    assert_int_equal(fast.count, KEYS);
    assert_int_equal(fast.slow_count, 1);
    assert_int_equal(slow.count, KEYS); /* it continues at once when the other is idle */
    world_free(world);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(fast_keys_do_not_each_wait_for_a_slow_pass)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
