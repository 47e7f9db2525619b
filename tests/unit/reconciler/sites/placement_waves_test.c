/* Tests that a site keeps the dependencies of a workload whose update waits for an earlier wave. */
#include "tests/unit/reconciler/sites/hub.h"

#include "lib/json/build.h"

#define WEB  "shop.deployments.web"
#define CONF "shop.configmaps.conf"

static struct tt_object_ref at_south(const char *name)
{
    return world_ref("site.tutti.dev", "deliveries", "site-south", name);
}

static void start_at_north(struct tt_object *placement)
{
    yyjson_mut_val *waves =
        TT_JSON_BUILD(placement->doc, "[{sites: {matchLabels: {turn: %}}}]", TT_IN("first"));
    assert_true(tt_json_set(placement->doc, placement->root, "spec.waves", waves));
}

static void label_first_wave(struct tt_object *site)
{
    assert_true(tt_json_set_str(site->doc, site->root, "metadata.labels.turn", TT_STR("first")));
}

static void drop_reference(struct tt_object *web)
{
    yyjson_mut_val *containers = tt_json_mut_get(web->root, "spec.template.spec.containers");
    assert_true(tt_json_remove_path(yyjson_mut_arr_get_first(containers), "envFrom"));
}

static void report_ready(struct tt_object *delivery)
{
    report_state(delivery, "Applied", 2);
    assert_true(tt_json_set(delivery->doc, delivery->root, "status.settled",
                            yyjson_mut_true(delivery->doc)));
}

/* Starts a rollout that stays at the site north, and after which the ConfigMap is obsolete. */
static void start_rollout(struct world *world)
{
    world_create(world, SITES, "Site", "",
                 "{\"metadata\":{\"name\":\"south\",\"labels\":{\"kind\":\"shop\"}}}");
    settle(world);
    world_edit(world, world_ref("site.tutti.dev", "sites", "", "north"), label_first_wave);
    world_edit(world, world_ref("site.tutti.dev", "placements", "shop", "all"), start_at_north);
    world_edit(world, world_ref("apps", "deployments", "shop", "web"), drop_reference);
    settle(world);
    check(world, delivery(CONF), "spec.remove", "true");
    check(world, at_south(WEB), "metadata.generation", "1");
    check(world, at_south(CONF), "spec.remove", "");
}

static void a_dependency_is_withdrawn_with_its_wave(void **state)
{
    struct world *world = *state;
    start_rollout(world);
    world_edit(world, delivery(WEB), report_ready);
    settle(world);
    check(world, at_south(WEB), "metadata.generation", "2");
    check(world, at_south(CONF), "spec.remove", "true");
}

static void a_deleted_workload_does_not_wait_for_waves(void **state)
{
    struct world *world = *state;
    start_rollout(world);
    world_delete(world, world_ref("apps", "deployments", "shop", "web"));
    settle(world);
    check(world, at_south(WEB), "spec.remove", "true");
    check(world, at_south(CONF), "spec.remove", "true");
}

int main(void)
{
    const struct CMUnitTest tests[] = {TEST(a_dependency_is_withdrawn_with_its_wave),
                                       TEST(a_deleted_workload_does_not_wait_for_waves)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
