/* Tests the limits on what the HorizontalPodAutoscaler controller keeps in memory. */
#include <stdio.h>

#include "lib/json/build.h"
#include "model/object/autoscaled.h"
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

/* Shows the controller an object that names the autoscaler `i`, without storing or enqueuing it. */
static void show_annotated(struct world *world, struct tt_key_queue *queue, int i)
{
    TT_AUTO_FREE char *text =
        tt_xasprintf("{\"metadata\":{\"uid\":\"u\",\"annotations\":{\"" TT_AUTOSCALER_ANNOTATION
                     "\":\"%d/u\"}}}",
                     i);
    const struct tt_item item = {.key = TT_STR("o/apps/deployments/greedy/d"),
                                 .value = {.codec = TT_CODEC_JSON, .bytes = tt_str_c(text)}};
    const struct tt_object_ref ref = world_ref("apps", "deployments", "greedy", "d");
    struct tt_change_cache cache = {.arena = world->scratch};
    struct tt_observer observer = {.queue = queue, .change_cache = &cache};
    world->controllers[0]->observe(world->controllers[0], &(struct tt_change){.item = &item}, &ref,
                                   &observer);
    tt_change_cache_clear(&cache);
}

static bool is_autoscaled(struct world *world, struct tt_object_ref ref)
{
    TT_AUTO(tt_pass) pass = world_pass(world);
    struct tt_view view;
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), TT_OK);
    return tt_autoscaler_of(view.root).len > 0;
}

static void annotations_of_one_namespace_do_not_hide_the_targets_of_others(void **state)
{
    const struct tt_domain_env env = {.metrics = NULL};
    const struct tt_object_ref target = world_ref("apps", "deployments", "other", "d0");
    struct tt_key_queue *queue = tt_key_queue_new(&(struct tt_key_queue_limits){
        .key_count_max = 1, .backoff_ms_min = 1, .backoff_ms_max = 1});
    struct world *world = world_new();
    (void)state;
    world_add(world, tt_hpa_controller_new(&env));
    for (int i = 0; i < 1 << 17; i++) { /* the limit of autoscalers */
        show_annotated(world, queue, i);
    }
    add_autoscaler(world, "other", 0);
    world_run(world);
    assert_true(is_autoscaled(world, target));
    world_delete(world, world_ref("autoscaling", "horizontalpodautoscalers", "other", "h0"));
    world->now_ms += 1000;
    world_run(world);
    assert_false(is_autoscaled(world, target));
    tt_key_queue_free(queue);
    world_free(world);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_namespace_caches_only_its_share_and_still_scales),
        cmocka_unit_test(annotations_of_one_namespace_do_not_hide_the_targets_of_others)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
