/* Tests which passes wait for the rate at which a namespace's controllers publish events. */
#include "reconciler/engine/backpressure/backpressure.h"

#include "base/cpu_share.h"
#include "base/map.h"
#include "store/usage.h"
#include "tests/unit/reconciler/settle.h"

/* Returns how long `key` waits after the namespace `a` has published 128 MiB, in the lane that has
 * published them or in another. */
static uint64_t wait_after_publishing(uint64_t disk_size, const char *key, bool is_same_lane)
{
    struct world *world = world_new();
    world_create(
        world, "v1", "Namespace", "",
        "{\"metadata\":{\"name\":\"a\",\"annotations\":{\"tutti.dev/tenants\":\"true\"}}}");
    tt_store_set_disk_size(world->store, disk_size);
    struct tt_pass *pass = world_pass(world);
    struct tt_engine engine = {.config.clock = &world->clock,
                               .seen = pass->version,
                               .cpu = tt_cpu_share_new(&world->clock, 0),
                               .appending = tt_map_new(1, tt_free)};
    struct tt_controller controller = {.name = "any"};
    struct lane lane = {.engine = &engine, .controller = &controller}, other = lane;
    pass->writes[pass->write_count++] =
        (struct tt_pass_write){.kind = TT_OP_APPEND, .json.len = 128 << 20};
    backpressure_release(&engine, TT_STR("a/x"), backpressure_charge(&lane, TT_STR("a/x"), pass));
    uint64_t wait_ms =
        backpressure_wait_ms(is_same_lane ? &lane : &other, tt_str_c(key), now_ms(&engine));
    tt_map_free(engine.appending);
    tt_cpu_share_free(engine.cpu);
    tt_pass_free(pass);
    world_free(world);
    return wait_ms;
}

static void only_the_publishers_of_the_namespace_wait(void **state)
{
    (void)state;
    assert_int_equal(wait_after_publishing(0, "a/y", true), 16000); /* 64 MiB at 4 MiB/s */
    assert_int_equal(wait_after_publishing(0, "a/y", false), 0);
    assert_int_equal(wait_after_publishing(0, "b/y", true), 0);
}

static void larger_disk_raises_the_rate(void **state)
{
    (void)state;
    assert_int_equal(wait_after_publishing(UINT64_C(32) << 30, "a/y", true), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_the_publishers_of_the_namespace_wait),
        cmocka_unit_test(larger_disk_raises_the_rate),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
