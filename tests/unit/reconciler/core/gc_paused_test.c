/* Tests that the garbage collector keeps a Placement that its controller has paused. */
#include "tests/unit/reconciler/settle.h"

#include "lib/json/build.h"
#include "reconciler/core/core.h"

static void set_reason(struct tt_object *placement, const char *reason)
{
    yyjson_mut_val *conditions = TT_JSON_BUILD(placement->doc, "[{type: %, status: %, reason: %}]",
                                               TT_IN("Ready"), TT_IN("False"), TT_IN(reason));
    assert_true(tt_json_set(placement->doc, placement->root, "status.conditions", conditions));
}

static void report_paused(struct tt_object *placement)
{
    set_reason(placement, "Paused");
}

static void report_placing(struct tt_object *placement)
{
    set_reason(placement, "Placing");
}

static bool has_placement(struct world *world)
{
    TT_AUTO(tt_version) version = tt_store_version(world->store);
    return tt_version_get(version, TT_STR("o/site.tutti.dev/placements/shop/all")) != NULL;
}

static void a_placement_is_collected_only_after_it_resumes(void **state)
{
    struct world *world = world_new();
    const struct tt_object_ref all = world_ref("site.tutti.dev", "placements", "shop", "all");
    (void)state;
    world_add(world, tt_gc_controller_new(TT_GC_OWNERS_MAX));
    world_create(world, "site.tutti.dev/v1", "Placement", "shop",
                 "{\"metadata\":{\"name\":\"all\",\"ownerReferences\":[{\"apiVersion\":\"v1\","
                 "\"kind\":\"ConfigMap\",\"name\":\"gone\",\"uid\":\"gone\"}]},"
                 "\"spec\":{\"selector\":{},\"sites\":{}}}");
    world_edit(world, all, report_paused);
    world_settle(world);
    assert_true(has_placement(world));
    world_edit(world, all, report_placing);
    world->now_ms += 10000;
    world_settle(world);
    assert_false(has_placement(world));
    world_free(world);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_placement_is_collected_only_after_it_resumes)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
