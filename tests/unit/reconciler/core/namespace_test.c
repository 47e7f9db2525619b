/* Tests the status of a namespace whose deletion is overdue. */
#include "reconciler/core/core.h"
#include "tests/unit/reconciler/settle.h"

static uint64_t revision_of(struct world *world)
{
    TT_AUTO(tt_version) version = tt_store_version(world->store);
    return tt_version_revision(version);
}

static void stuck_namespace_writes_its_status_once(void **state)
{
    static const char *const kinds[] = {"ConfigMap", "ServiceAccount", "Endpoints"};
    struct world *world = world_new();
    (void)state;
    world_add(world, tt_namespace_controller_new());
    world_create(world, "v1", "Namespace", "", "{\"metadata\":{\"name\":\"shop\"}}");
    for (int i = 0; i < 30; i++) { /* more finalizers than the status lists */
        TT_AUTO_FREE char *json = tt_xasprintf(
            "{\"metadata\":{\"name\":\"a%d\",\"finalizers\":[\"example.com/f%d\"]}}", i, i % 20);
        world_create(world, "v1", kinds[i % 3], "shop", json);
    }
    world_delete(world, world_ref("", "namespaces", "", "shop"));
    world_run(world);
    world->now_ms += 2000; /* the next poll reports what remains */
    world_run(world);
    uint64_t revision = revision_of(world);
    for (int i = 0; i < 20; i++) {
        world->now_ms += 20000;
        assert_true(world_step(world, 0));
        assert_int_equal(revision_of(world), revision);
    }
    world_free(world);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(stuck_namespace_writes_its_status_once)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
