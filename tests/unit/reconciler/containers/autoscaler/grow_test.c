/* Tests which location the node autoscaler requests from a pool with the Spread policy. */
#include "tests/unit/reconciler/containers/nodes.h"

#include <stdio.h>

#include "lib/json/build.h"
#include "reconciler/containers/containers.h"

#define INFRA "infra.tutti.dev"
#define TEMPLATE(location, cpu)                                                                    \
    "{\"location\":" #location ",\"allocatable\":{\"cpu\":\"" #cpu "\",\"memory\":\"8Gi\"}}"
#define TEMPLATES TEMPLATE(0, 2) "," TEMPLATE(1, 4) "," TEMPLATE(2, 5)

static const char pool_json[] =
    "{\"metadata\":{\"name\":\"p\"},\"spec\":{\"replicas\":1,\"locationPolicy\":\"Spread\","
    "\"server\":{\"provider\":\"small\"},\"healthCheck\":{\"agent\":true},"
    "\"additionalLocations\":[{\"provider\":\"medium\"},{\"provider\":\"large\"}],"
    "\"nodeAutoscaling\":{\"maxReplicas\":9,\"templates\":[" TEMPLATES "]}}}";

/* Adds a member in the medium location that offers no capacity to pending pods. */
static void add_member(struct tt_object *pool)
{
    yyjson_mut_val *members =
        TT_JSON_BUILD(pool->doc, "[{name: %, step: %, location: %, served: %}]", TT_IN("n0"),
                      TT_IN("Checking"), TT_IN((int64_t)1), TT_IN((bool)true));
    assert_true(tt_json_set(pool->doc, pool->root, "status.members", members));
}

/* Asserts the pool's size and requested location (-1: none) after one pass for four pods. */
static void check_growth(int pod_cpu, int64_t replicas, int64_t location)
{
    struct world *world = world_new();
    const struct tt_object_ref ref = world_ref(INFRA, "serverpools", "a", "p");
    struct tt_view view;
    world_add(world, tt_scheduler_controller_new());
    for (int i = 0; i < 4; i++) {
        char json[256];
        (void)snprintf(json, sizeof json,
                       "{\"metadata\":{\"name\":\"p%d\"},\"spec\":{\"containers\":[{\"name\":\"c\","
                       "\"image\":\"i\",\"resources\":{\"requests\":{\"cpu\":\"%d\"}}}]}}",
                       i, pod_cpu);
        world_create(world, "v1", "Pod", "a", json);
    }
    world_run(world);
    world_create(world, INFRA "/v1", "ServerPool", "a", pool_json);
    world_edit(world, ref, add_member);
    world_observe(world);
    struct tt_pass *pass = world_pass_for(world, 0, TT_STR("*grow/all"));
    assert_int_equal(tt_controller_reconcile(world->controllers[0], pass, pass->key, NULL), 0);
    world_commit(world, pass);
    pass = world_pass(world);
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    assert_int_equal(tt_view_i64(&view, "status.nodeAutoscaling.replicas", 0), replicas);
    assert_int_equal(tt_view_i64(&view, "status.nodeAutoscaling.location", -1), location);
    tt_pass_free(pass);
    world_free(world);
}

static void pool_spreads_the_members_if_all_locations_fit(void **state)
{
    (void)state;
    check_growth(2, 5, -1);
}

static void suitable_location_with_the_fewest_members_is_requested(void **state)
{
    (void)state;
    check_growth(3, 2, 2);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(pool_spreads_the_members_if_all_locations_fit),
        cmocka_unit_test(suitable_location_with_the_fewest_members_is_requested)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
