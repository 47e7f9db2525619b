/* Tests the checkpoint that the ObjectSources of all namespaces share. */
#include "tests/unit/reconciler/settle.h"

#include "reconciler/events/events.h"

#define GROUP "events.tutti.dev"

static void a_terminating_source_does_not_hold_back_the_checkpoint(void **state)
{
    struct world *world = world_new();
    struct tt_err err;
    (void)state;
    tt_err_init(&err);
    world_add(world, tt_object_source_controller_new());
    world_create(world, GROUP "/v1", "Topic", "shop",
                 "{\"metadata\":{\"name\":\"t\"},\"spec\":{}}");
    world_create(world, GROUP "/v1", "ObjectSource", "shop",
                 "{\"metadata\":{\"name\":\"s\",\"finalizers\":[\"example.com/hold\"]},"
                 "\"spec\":{\"apiVersion\":\"v1\",\"kind\":\"Pod\",\"topic\":\"t\"}}");
    world_run(world);
    world_delete(world, world_ref(GROUP, "objectsources", "shop", "s"));
    world_run(world);
    TT_AUTO(tt_pass) pass = world_pass_for(world, 0, TT_STR("checkpoint"));
    TT_AUTO_FREE char *expected =
        tt_xasprintf("{\"revision\":%llu}", (unsigned long long)tt_version_revision(pass->version));
    assert_int_equal(tt_controller_reconcile(world->controllers[0], pass, pass->key, &err), TT_OK);
    assert_int_equal(pass->write_count, 1);
    assert_true(tt_str_eq_c(pass->writes[0].json, expected));
    world_free(world);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_terminating_source_does_not_hold_back_the_checkpoint)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
