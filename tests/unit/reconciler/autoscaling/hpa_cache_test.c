/* Tests the limit on the replicas that the HorizontalPodAutoscaler controller caches. */
#include <stdio.h>

#include "lib/json/build.h"
#include "reconciler/autoscaling/autoscaling.h"
#include "tests/unit/reconciler/settle.h"

enum { CACHE_SIZE_MAX = 16 << 10, POD_COUNT = 10, AUTOSCALER_COUNT = 40 };

#define POD_SPEC "\"spec\":{\"containers\":[{\"name\":\"main\",\"image\":\"i\"}]}"

static void add_pods(struct world *world, const char *ns)
{
    for (int i = 0; i < POD_COUNT; i++) {
        TT_AUTO_FREE char *pod = tt_xasprintf(
            "{\"metadata\":{\"name\":\"p%d\",\"labels\":{\"a\":\"b\"}}," POD_SPEC "}", i);
        world_create(world, "v1", "Pod", ns, pod);
    }
}

static void set_author(struct tt_object *object)
{
    assert_true(tt_json_set(
        object->doc, object->root, "status.author",
        TT_JSON_BUILD(object->doc, "{user: %, groups: [%]}", TT_IN("ann"), TT_IN("tutti:admins"))));
}

/* Creates a Deployment that selects all pods, and an autoscaler that must scale it to 2. */
static void add_autoscaler(struct world *world, const char *ns, int i)
{
    TT_AUTO_FREE char *target = tt_xasprintf(
        "{\"metadata\":{\"name\":\"d%d\"},\"spec\":{\"selector\":{\"matchLabels\":{\"a\":\"b\"}},"
        "\"template\":{\"metadata\":{\"labels\":{\"a\":\"b\"}}," POD_SPEC "}}}",
        i);
    TT_AUTO_FREE char *autoscaler = tt_xasprintf(
        "{\"metadata\":{\"name\":\"h%d\"},\"spec\":{\"minReplicas\":2,\"maxReplicas\":2,"
        "\"scaleTargetRef\":{\"apiVersion\":\"apps/v1\",\"kind\":\"Deployment\","
        "\"name\":\"d%d\"}}}",
        i, i);
    TT_AUTO_FREE char *name = tt_xasprintf("h%d", i);
    world_create(world, "apps/v1", "Deployment", ns, target);
    world_create(world, "autoscaling/v2", "HorizontalPodAutoscaler", ns, autoscaler);
    world_edit(world, world_ref("autoscaling", "horizontalpodautoscalers", ns, name), set_author);
}

static void a_namespace_caches_only_its_share_and_still_scales(void **state)
{
    const struct tt_domain_env env = {.metrics = NULL};
    struct tt_controller *controller = tt_hpa_controller_new_with_cache(&env, CACHE_SIZE_MAX);
    struct world *world = world_new();
    (void)state;
    world_add(world, controller);
    add_pods(world, "greedy");
    for (int i = 0; i < AUTOSCALER_COUNT; i++) {
        add_autoscaler(world, "greedy", i);
    }
    world_run(world);
    size_t size = tt_hpa_cache_size(controller);
    assert_in_range(size, CACHE_SIZE_MAX / 2, CACHE_SIZE_MAX / 4 * 3);
    for (int i = 0; i < AUTOSCALER_COUNT; i++) {
        TT_AUTO_FREE char *event = tt_xasprintf("/h%d Normal SuccessfulRescale", i);
        assert_true(world_has_event(world, event));
    }

    add_pods(world, "other");
    add_autoscaler(world, "other", 0);
    world_run(world);
    assert_in_range(tt_hpa_cache_size(controller), size + 1, CACHE_SIZE_MAX);
    world_free(world);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_namespace_caches_only_its_share_and_still_scales)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
