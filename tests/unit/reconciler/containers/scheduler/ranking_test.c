/* Tests that a ranking shared by many pods chooses the same node as a fresh evaluation of all
 * nodes. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "base/rng.h"
#include "lib/json/json.h"
#include "reconciler/containers/scheduler/nominations.h"
#include "reconciler/containers/scheduler/ranking.h"

enum { NODES = 40, KINDS_OF_PODS = 12, STEPS = 3000 };

static const struct pod_info default_pod = {.priority = 0};

struct scene {
    struct tt_arena *arena;                       /* owned */
    struct sched_cache cache;                     /* only its nodes are used */
    struct node_info *nodes;                      /* the scheduler cache's nodes, in the arena */
    struct tt_map *namespaces;                    /* owned; empty, and shared by the nodes */
    struct node_info *order[NODES];               /* the cache's array of node pointers */
    struct tt_view pods[KINDS_OF_PODS];           /* one pod of each kind */
    struct resources pod_requests[KINDS_OF_PODS]; /* resources that each pod requests */
};

static yyjson_val *parse(struct scene *scene, const char *text)
{
    yyjson_doc *doc;
    assert_int_equal(tt_json_read(scene->arena, tt_str_c(text), &doc, NULL), TT_OK);
    return yyjson_doc_get_root(doc);
}

static void set_up(struct scene *scene, struct tt_rng *rng)
{
    static const char *const requests[] = {"\"cpu\":\"100m\"", "\"cpu\":\"700m\"",
                                           "\"memory\":\"100Mi\"", ""};
    static const char *const specs[] = {"", "\"nodeSelector\":{\"disk\":\"ssd\"},",
                                        "\"tolerations\":[{\"operator\":\"Exists\"}],"};
    memset(scene, 0, sizeof *scene);
    scene->arena = tt_arena_new(4 << 10, 16 << 20);
    scene->nodes = tt_arena_alloc(scene->arena, NODES * sizeof *scene->nodes);
    scene->namespaces = tt_map_new(1, NULL);
    for (size_t i = 0; i < NODES; i++) {
        struct node_info *node = &scene->nodes[i];
        bool has_taint = tt_rng_below(rng, 4) == 0;
        *node = (struct node_info){.name = (char *)(uintptr_t) "node",
                                   .is_ready = tt_rng_below(rng, 10) > 0,
                                   .is_cordoned = tt_rng_below(rng, 10) == 0,
                                   .namespaces = scene->namespaces,
                                   .index = i};
        tt_list_init(&node->pods);
        tt_list_init(&node->nominees);
        node->view.root = parse(scene, tt_rng_below(rng, 2) == 0
                                           ? "{\"metadata\":{\"labels\":{\"disk\":\"ssd\"}}}"
                                           : "{\"metadata\":{}}");
        node->taints =
            has_taint ? parse(scene, "[{\"key\":\"k\",\"effect\":\"NoSchedule\"}]") : NULL;
        node->allocatable =
            (struct resources){.cpu_milli = 1000 + 1000 * (int64_t)tt_rng_below(rng, 4),
                               .memory = INT64_C(1) << 30,
                               .pods = 20};
        scene->order[i] = node;
    }
    scene->cache.nodes = scene->order;
    scene->cache.node_count = NODES;
    scene->cache.nominations = nominations_new();
    for (size_t i = 0; i < KINDS_OF_PODS; i++) {
        char json[256];
        (void)snprintf(json, sizeof json,
                       "{\"spec\":{%s\"containers\":[{\"resources\":{\"requests\":{%s}}}]}}",
                       specs[i / 4], requests[i % 4]);
        scene->pods[i].root = parse(scene, json);
        resources_of_pod(&scene->pods[i], &scene->pod_requests[i]);
    }
}

/* Asserts that the shared ranking and a fresh one choose the same node for a pod, and charges that
 * node. Returns false if no node fits. */
static bool place(struct scene *scene, struct rankings *shared, size_t kind)
{
    struct rankings *fresh = rankings_new();
    const struct demand demand = {
        &scene->pods[kind], &scene->pod_requests[kind], TT_STR(""), &default_pod, NULL, NULL};
    const struct ranking *seen;
    const struct ranking *expected;
    size_t evaluated = 0;
    size_t evaluated_fresh = 0;
    struct node_info *node = rankings_choose(shared, &scene->cache, &demand, &seen, &evaluated);
    assert_ptr_equal(node,
                     rankings_choose(fresh, &scene->cache, &demand, &expected, &evaluated_fresh));
    if (node == NULL) {
        assert_memory_equal(seen->rejections, expected->rejections, sizeof seen->rejections);
        assert_true(seen->cpu_milli_free == expected->cpu_milli_free);
        assert_true(seen->memory_free == expected->memory_free);
    } else {
        resources_add(&node->requested, &scene->pod_requests[kind]);
    }
    rankings_free(fresh);
    return node != NULL;
}

static void shared_ranking_matches_a_fresh_ranking(void **state)
{
    (void)state;
    struct tt_rng rng;
    struct scene scene;
    size_t placed = 0;
    tt_rng_seed(&rng, 5);
    set_up(&scene, &rng);
    struct rankings *shared = rankings_new();
    for (size_t i = 0; i < STEPS; i++) {
        placed += place(&scene, shared, tt_rng_below(&rng, KINDS_OF_PODS)) ? 1 : 0;
        if (tt_rng_below(&rng, 300) == 0) { /* new pass, after a node was emptied */
            resources_fini(&scene.nodes[tt_rng_below(&rng, NODES)].requested);
            rankings_begin(shared);
        }
    }
    assert_in_range(placed, 100, STEPS - 100); /* both outcomes occurred */
    rankings_free(shared);
    nominations_free(scene.cache.nominations);
    tt_map_free(scene.namespaces);
    tt_arena_free(scene.arena);
}

static void identical_pods_do_not_reevaluate_every_node(void **state)
{
    (void)state;
    struct tt_rng rng;
    struct scene scene;
    tt_rng_seed(&rng, 6);
    set_up(&scene, &rng);
    struct rankings *shared = rankings_new();
    const struct demand demand = {
        &scene.pods[0], &scene.pod_requests[0], TT_STR(""), &default_pod, NULL, NULL};
    const struct ranking *seen;
    size_t evaluated = 0;
    for (int i = 0; i < 20; i++) {
        struct node_info *node = rankings_choose(shared, &scene.cache, &demand, &seen, &evaluated);
        assert_non_null(node);
        resources_add(&node->requested, &scene.pod_requests[0]);
    }
    assert_in_range(evaluated, NODES, 3 * NODES);
    rankings_free(shared);
    nominations_free(scene.cache.nominations);
    tt_map_free(scene.namespaces);
    tt_arena_free(scene.arena);
}

static void pod_without_a_memory_request_fits_on_an_overcommitted_node(void **state)
{
    const struct resources all = {.memory = 1, .pods = 9}, used = {.memory = 2}, pod = {.pods = 1};
    struct tt_str extra;
    (void)state;
    assert_int_equal(resources_check(&all, &used, &pod, &extra), RESOURCES_FIT);
}

static void pod_without_a_cpu_request_fits_on_an_overcommitted_node(void **state)
{
    const struct resources all = {.cpu_milli = 1, .pods = 9}, used = {.cpu_milli = 2};
    const struct resources pod = {.pods = 1};
    struct tt_str extra;
    (void)state;
    assert_int_equal(resources_check(&all, &used, &pod, &extra), RESOURCES_FIT);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(pod_without_a_cpu_request_fits_on_an_overcommitted_node),
        cmocka_unit_test(pod_without_a_memory_request_fits_on_an_overcommitted_node),
        cmocka_unit_test(shared_ranking_matches_a_fresh_ranking),
        cmocka_unit_test(identical_pods_do_not_reevaluate_every_node),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
