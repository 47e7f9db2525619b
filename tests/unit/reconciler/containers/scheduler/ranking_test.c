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
#include "reconciler/containers/scheduler/ranking.h"

enum { NODES = 40, KINDS_OF_PODS = 12, STEPS = 3000 };

static const struct placement_pod somebody = {.priority = 0};

struct scene {
    struct tt_arena *arena;              /* owned */
    struct placement placement;          /* only its nodes are used */
    struct placement_node nodes[NODES];  /* the scheduler cache's nodes */
    struct placement_node *order[NODES]; /* the cache's array of node pointers */
    struct tt_view pods[KINDS_OF_PODS];  /* one pod of each kind */
    struct room rooms[KINDS_OF_PODS];    /* resources that each pod requests */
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
    *scene = (struct scene){.arena = tt_arena_new(4 << 10, 16 << 20)};
    for (size_t i = 0; i < NODES; i++) {
        struct placement_node *node = &scene->nodes[i];
        bool has_taint = tt_rng_below(rng, 4) == 0;
        *node = (struct placement_node){.name = (char *)(uintptr_t) "node",
                                        .is_ready = tt_rng_below(rng, 10) > 0,
                                        .is_closed = tt_rng_below(rng, 10) == 0,
                                        .index = i};
        tt_list_init(&node->pods);
        tt_list_init(&node->nominees);
        node->view.root = parse(scene, tt_rng_below(rng, 2) == 0
                                           ? "{\"metadata\":{\"labels\":{\"disk\":\"ssd\"}}}"
                                           : "{\"metadata\":{}}");
        node->taints =
            has_taint ? parse(scene, "[{\"key\":\"k\",\"effect\":\"NoSchedule\"}]") : NULL;
        node->all = (struct room){.cpu_milli = 1000 + 1000 * (int64_t)tt_rng_below(rng, 4),
                                  .memory = INT64_C(1) << 30,
                                  .pods = 20};
        scene->order[i] = node;
    }
    scene->placement.nodes = scene->order;
    scene->placement.node_count = NODES;
    for (size_t i = 0; i < KINDS_OF_PODS; i++) {
        char json[256];
        (void)snprintf(json, sizeof json,
                       "{\"spec\":{%s\"containers\":[{\"resources\":{\"requests\":{%s}}}]}}",
                       specs[i / 4], requests[i % 4]);
        scene->pods[i].root = parse(scene, json);
        room_of_pod(&scene->pods[i], &scene->rooms[i]);
    }
}

/* Asserts that the shared ranking and a fresh one choose the same node for a pod, and charges that
 * node. Returns false if no node fits. */
static bool place(struct scene *scene, struct rankings *kept, size_t kind)
{
    struct rankings *fresh = rankings_new();
    const struct demand demand = {&scene->pods[kind], &scene->rooms[kind], TT_STR(""), &somebody,
                                  NULL};
    const struct ranking *seen;
    const struct ranking *expected;
    size_t judged = 0;
    size_t judged_anew = 0;
    struct placement_node *node = rankings_choose(kept, &scene->placement, &demand, &seen, &judged);
    assert_ptr_equal(node,
                     rankings_choose(fresh, &scene->placement, &demand, &expected, &judged_anew));
    if (node == NULL) {
        assert_memory_equal(seen->refusals, expected->refusals, sizeof seen->refusals);
        assert_true(seen->cpu_milli_free == expected->cpu_milli_free);
        assert_true(seen->memory_free == expected->memory_free);
    } else {
        room_add(&node->used, &scene->rooms[kind]);
    }
    rankings_free(fresh);
    return node != NULL;
}

static void a_shared_ranking_finds_what_a_fresh_look_finds(void **state)
{
    (void)state;
    struct tt_rng rng;
    struct scene scene;
    size_t placed = 0;
    tt_rng_seed(&rng, 5);
    set_up(&scene, &rng);
    struct rankings *kept = rankings_new();
    for (size_t i = 0; i < STEPS; i++) {
        placed += place(&scene, kept, tt_rng_below(&rng, KINDS_OF_PODS)) ? 1 : 0;
        if (tt_rng_below(&rng, 300) == 0) { /* new pass, after a node was emptied */
            room_fini(&scene.nodes[tt_rng_below(&rng, NODES)].used);
            rankings_begin(kept);
        }
    }
    assert_in_range(placed, 100, STEPS - 100); /* both outcomes occurred */
    rankings_free(kept);
    tt_arena_free(scene.arena);
}

static void equal_pods_do_not_look_at_every_node(void **state)
{
    (void)state;
    struct tt_rng rng;
    struct scene scene;
    tt_rng_seed(&rng, 6);
    set_up(&scene, &rng);
    struct rankings *kept = rankings_new();
    const struct demand demand = {&scene.pods[0], &scene.rooms[0], TT_STR(""), &somebody, NULL};
    const struct ranking *seen;
    size_t judged = 0;
    for (int i = 0; i < 20; i++) {
        struct placement_node *node =
            rankings_choose(kept, &scene.placement, &demand, &seen, &judged);
        assert_non_null(node);
        room_add(&node->used, &scene.rooms[0]);
    }
    assert_in_range(judged, NODES, 3 * NODES);
    rankings_free(kept);
    tt_arena_free(scene.arena);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_shared_ranking_finds_what_a_fresh_look_finds),
        cmocka_unit_test(equal_pods_do_not_look_at_every_node),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
