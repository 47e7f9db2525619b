/* Tests the limits on what the HorizontalPodAutoscaler controller keeps in memory and reads. */
#include <stdio.h>

#include "lib/json/build.h"
#include "model/object/autoscaled.h"
#include "reconciler/autoscaling/autoscaling.h"
#include "reconciler/autoscaling/source_parse.h"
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

static void use_most_metrics(struct tt_object *object)
{
    yyjson_mut_val *metrics = yyjson_mut_arr(object->doc);
    for (int i = 0; i < 32; i++) {
        assert_true(yyjson_mut_arr_append(
            metrics,
            TT_JSON_BUILD(object->doc,
                          "{type: %, external: {metric: {name: %}, target: {type: %, value: %}}}",
                          TT_IN("External"), TT_IN("m"), TT_IN("Value"), TT_IN("1"))));
    }
    assert_true(tt_json_set(object->doc, object->root, "spec.metrics", metrics));
    assert_true(tt_json_set(object->doc, object->root, "spec.minReplicas",
                            yyjson_mut_sint(object->doc, 1)));
}

/* Reports whether an autoscaler may read `count` idle series with each of its 32 metrics. */
static bool may_read(size_t count, int label_size)
{
    struct world *world = world_new();
    const struct tt_domain_env env = {.metrics = tt_metric_store_new(&world->clock)};
    TT_AUTO_FREE char *labels = tt_xasprintf("{\"a\":\"%*s\"}", label_size, "");
    TT_AUTO_FREE struct tt_series *series = tt_xcalloc(count, sizeof *series);
    for (size_t i = 0; i < count; i++) {
        series[i] = (struct tt_series){TT_STR("m"), tt_str_c(labels), 0};
    }
    const struct tt_series_batch batch = {TT_STR("greedy"), TT_STR("s"), series, count, 60000};
    assert_int_equal(tt_metric_store_put_series(env.metrics, &batch, NULL), TT_OK);
    world_add(world, tt_hpa_controller_new(&env));
    add_autoscaler(world, "greedy", 0);
    world_edit(world, world_ref("autoscaling", "horizontalpodautoscalers", "greedy", "h0"),
               use_most_metrics);
    struct tt_pass *pass = world_pass_for(world, 0, TT_STR("greedy/h0"));
    assert_int_equal(tt_controller_reconcile(world->controllers[0], pass, pass->key, NULL), TT_OK);
    world_commit(world, pass);
    bool is_limited = world_has_event(world, "read too many series");
    world_free(world);
    tt_metric_store_free(env.metrics);
    return !is_limited;
}

static void the_metrics_of_an_autoscaler_share_a_limit_on_series(void **state)
{
    (void)state;
    assert_true(may_read(500, 1000));
    assert_false(may_read(600, 1000));
    assert_false(may_read(3200, 1));
}

static void a_series_that_the_store_would_drop_fails_its_collection(void **state)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(4 << 10, 1 << 20);
    struct series_list list = {.arena = arena, .name = TT_STR("m")};
    TT_AUTO_FREE char *body = tt_xasprintf("m 1\nm{a=\"%1024s\"} 9\n", "");
    (void)state;
    assert_int_equal(series_parse_text(&list, tt_str_c(body), list.name, TT_STR(""), NULL),
                     TT_ETOOLARGE);
}

static void set_member(struct tt_object *pool)
{
    assert_true(tt_json_set(pool->doc, pool->root, "status",
                            TT_JSON_BUILD(pool->doc, "{members: [{name: %, address: %, step: %}]}",
                                          TT_IN("n"), TT_IN("10.0.0.1"), TT_IN("Serving"))));
}

static void set_address(struct tt_object *node)
{
    assert_true(tt_json_set(node->doc, node->root, "status.addresses",
                            TT_JSON_BUILD(node->doc, "[{type: %, address: %}]", TT_IN("InternalIP"),
                                          TT_IN("10.0.0.1"))));
}

/* Reports the high usage of the Node "n" for 40 seconds. Returns whether the pool was scaled. */
static bool is_scaled_by_node(struct world *world, struct tt_metric_store *store)
{
    const struct tt_metrics_target node = {TT_STR(""), TT_STR("n"), TT_STR("u")};
    const struct tt_workload_ref workload = {TT_STR(""), TT_STR("Node"), node.name};
    assert_int_equal(tt_metric_store_register(store, &node, node.name, &workload, NULL), TT_OK);
    for (int i = 0; i < 40; i++) {
        world->now_ms += 1000;
        const struct tt_metrics metrics = {
            .wall_ms = world_wall(world), .window_ms = 1000, .usage = {.memory_bytes = 1 << 30}};
        assert_true(tt_metric_store_put(store, &node, node.name, &metrics));
        world_run(world);
    }
    return world_has_event(world, "SuccessfulRescale");
}

static void a_pool_is_measured_only_by_its_own_nodes(void **state)
{
    struct world *world = world_new();
    const struct tt_domain_env env = {.metrics = tt_metric_store_new(&world->clock)};
    (void)state;
    world_add(world, tt_hpa_controller_new(&env));
    world_create(world, "v1", "Node", "", "{\"metadata\":{\"name\":\"n\"}}");
    world_create(world, "infra.tutti.dev/v1", "ServerPool", "t",
                 "{\"metadata\":{\"name\":\"p\"},"
                 "\"spec\":{\"replicas\":1,\"server\":{\"provider\":\"v\"}}}");
    world_edit(world, world_ref("infra.tutti.dev", "serverpools", "t", "p"), set_member);
    world_create(world, "autoscaling/v2", "HorizontalPodAutoscaler", "t",
                 "{\"metadata\":{\"name\":\"h\"},\"spec\":{\"maxReplicas\":2,\"scaleTargetRef\":{"
                 "\"apiVersion\":\"infra.tutti.dev/v1\",\"kind\":\"ServerPool\",\"name\":\"p\"},"
                 "\"metrics\":[{\"type\":\"Resource\",\"resource\":{\"name\":\"memory\","
                 "\"target\":{\"type\":\"AverageValue\",\"averageValue\":\"1Mi\"}}}]}}");
    world_edit(world, world_ref("autoscaling", "horizontalpodautoscalers", "t", "h"), set_author);
    assert_false(is_scaled_by_node(world, env.metrics));
    world_edit(world, world_ref("", "nodes", "", "n"), set_address);
    assert_true(is_scaled_by_node(world, env.metrics));
    world_free(world);
    tt_metric_store_free(env.metrics);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_namespace_caches_only_its_share_and_still_scales),
        cmocka_unit_test(annotations_of_one_namespace_do_not_hide_the_targets_of_others),
        cmocka_unit_test(the_metrics_of_an_autoscaler_share_a_limit_on_series),
        cmocka_unit_test(a_pool_is_measured_only_by_its_own_nodes),
        cmocka_unit_test(a_series_that_the_store_would_drop_fails_its_collection)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
