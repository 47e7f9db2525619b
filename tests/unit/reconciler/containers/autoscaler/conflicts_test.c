/* Tests that a namespace whose objects keep changing fails only its own commits of the node
 * autoscaler. */
#include "tests/unit/reconciler/containers/nodes.h"

#include "lib/json/build.h"
#include "reconciler/containers/containers.h"

#define INFRA "infra.tutti.dev"
#define POOL                                                                                       \
    "{\"metadata\":{\"name\":\"p\"},\"spec\":{\"replicas\":0,\"server\":{\"provider\":\"cloud\"}," \
    "\"healthCheck\":{\"agent\":true}"
#define POD                                                                                        \
    "{\"metadata\":{\"name\":\"p\"},\"spec\":{\"containers\":[{\"name\":\"c\",\"image\":\"i\"}]"

/* Reconciles `key` repeatedly, and fails each commit that writes the store key `changing`. */
static void run_with_conflicts(struct world *world, const char *key, const char *changing)
{
    for (int i = 0; i < 64; i++) {
        world_observe(world);
        struct tt_pass *pass = world_pass_for(world, 0, tt_str_c(key));
        int r = tt_controller_reconcile(world->controllers[0], pass, pass->key, NULL);
        assert_true(r == TT_OK || r == TT_EBUSY);
        if (tt_pass_has_written(pass, tt_str_c(changing))) {
            tt_pass_truncate(pass, 0);
        }
        world_commit(world, pass);
    }
}

static bool contains(struct world *world, const char *key, const char *text)
{
    TT_AUTO(tt_version) version = tt_store_version(world->store);
    const struct tt_item *item = tt_version_get(version, tt_str_c(key));
    return item != NULL && tt_str_find_str(item->value.bytes, tt_str_c(text)) >= 0;
}

static void a_changing_pool_does_not_block_the_growth_of_others(void **state)
{
    struct world *world = world_new();
    (void)state;
    world_add(world, tt_scheduler_controller_new());
    world_create(world, "v1", "Pod", "a", POD "}}");
    world_create(world, "v1", "Pod", "b", POD "}}");
    world_run(world);
    world_create(world, INFRA "/v1", "ServerPool", "a",
                 POOL ",\"nodeAutoscaling\":{\"maxReplicas\":1}}}");
    world_create(world, INFRA "/v1", "ServerPool", "b",
                 POOL ",\"nodeAutoscaling\":{\"maxReplicas\":1}}}");
    run_with_conflicts(world, "*grow/all", "o/" INFRA "/serverpools/a/p");
    assert_true(contains(world, "o/" INFRA "/serverpools/b/p", "\"replicas\":1"));
    world_free(world);
}

static void add_leaving_member(struct tt_object *pool)
{
    yyjson_mut_val *members =
        TT_JSON_BUILD(pool->doc, "[{name: %, step: %}]", TT_IN("n0"), TT_IN("Leaving"));
    assert_true(tt_json_set(pool->doc, pool->root, "status.members", members));
}

static void a_changing_pod_does_not_block_the_eviction_of_others(void **state)
{
    struct world *world = world_new();
    (void)state;
    world_add(world, tt_scheduler_controller_new());
    add_node(world, "n0", "");
    world_create(world, "v1", "Pod", "a", POD ",\"nodeName\":\"n0\"}}");
    world_create(world, "v1", "Pod", "b", POD ",\"nodeName\":\"n0\"}}");
    world_create(world, INFRA "/v1", "ServerPool", "kube-system", POOL "}}");
    world_edit(world, world_ref(INFRA, "serverpools", "kube-system", "p"), add_leaving_member);
    run_with_conflicts(world, "kube-system/p", "o/core/pods/a/p");
    assert_true(contains(world, "o/core/pods/b/p", "deletionTimestamp"));
    world_free(world);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_changing_pool_does_not_block_the_growth_of_others),
        cmocka_unit_test(a_changing_pod_does_not_block_the_eviction_of_others)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
