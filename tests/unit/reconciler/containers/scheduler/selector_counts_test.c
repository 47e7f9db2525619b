/* Tests that incrementally updated selector counts equal a full recount. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "base/rng.h"
#include "lib/json/json.h"
#include "reconciler/containers/scheduler/selector_counts.h"

enum { PODS = 60, PLACES = 7, STEPS = 20000, SPACES = 3, LABELS = 4, SELECTORS = 6 };

static const char *const spaces[SPACES] = {"a", "b", "c"};
static const char *const labels[LABELS] = {"{}", "{\"app\":\"web\"}", "{\"app\":\"db\"}",
                                           "{\"app\":\"web\",\"tier\":\"x\"}"};
static const char *const selectors[SELECTORS] = {
    "{\"key\":\"\",\"all\":[{\"in\":[\"a\"],\"by\":null,\"of\":{\"matchLabels\":{\"app\":\"web\"}}}"
    "]}",
    "{\"key\":\"\",\"all\":[{\"in\":[\"a\",\"b\"],\"by\":null,\"of\":{}}]}",
    "{\"key\":\"\",\"all\":[{\"in\":[],\"by\":{},\"of\":{\"matchLabels\":{\"app\":\"db\"}}}]}",
    "{\"key\":\"\",\"all\":[{\"in\":[\"c\"],\"by\":{\"matchLabels\":{\"team\":\"x\"}},\"of\":{"
    "\"matchExpressions\":[{\"key\":\"tier\",\"operator\":\"DoesNotExist\"}]}}]}",
    "{\"key\":\"\",\"all\":[{\"in\":[\"a\"],\"by\":null,\"of\":{\"matchLabels\":{\"app\":\"web\"}}}"
    ","
    "{\"in\":[\"a\"],\"by\":null,\"of\":{\"matchLabels\":{\"tier\":\"x\"}}}]}",
    "{\"key\":\"zone\",\"all\":[{\"in\":[\"a\"],\"by\":null,\"of\":{\"matchLabels\":{\"app\":"
    "\"web\"}}}]}",
};

struct test_pod {
    struct counted_pod resident;
    bool is_present; /* added to the selector counts */
    size_t space;    /* index into spaces */
    size_t label;    /* index into labels */
    size_t holds;    /* index into selectors; SELECTORS for none */
};
struct scene {
    struct tt_arena *arena;         /* owned */
    struct selector_counts *counts; /* owned */
    struct test_pod pods[PODS];     /* present or not */
    bool is_of_team[SPACES];        /* namespaces with the label team=x */
};

static yyjson_val *parse(struct scene *scene, const char *text)
{
    yyjson_doc *doc;
    assert_int_equal(tt_json_read(scene->arena, tt_str_c(text), &doc, NULL), TT_OK);
    return yyjson_doc_get_root(doc);
}

/* Reports whether `pod` matches selectors[`selector`], using an independent implementation. */
static bool is_selected(const struct scene *scene, size_t selector, const struct test_pod *pod)
{
    bool is_web = pod->label == 1 || pod->label == 3;
    switch (selector) {
    case 0:
        return pod->space == 0 && is_web;
    case 1:
        return pod->space < 2;
    case 2:
        return pod->label == 2;
    case 3:
        return (pod->space == 2 || scene->is_of_team[pod->space]) && pod->label != 3;
    case 4:
        return pod->space == 0 && pod->label == 3;
    default:
        return pod->holds == selector; /* anti-affinity counts the pods that hold it */
    }
}

static void match_fully(struct counted_pod *pod)
{
    size_t budget = SIZE_MAX;
    assert_true(counted_pod_match(pod, &budget));
}

/* Completes the matching of all pods, and checks that each knows the anti-affinity against it. */
static void match_all(struct scene *scene)
{
    bool has_anti = selector_counts_find(scene->counts, tt_str_c(selectors[SELECTORS - 1])) != NULL;
    for (size_t i = 0; i < PODS; i++) {
        struct test_pod *pod = &scene->pods[i];
        if (pod->is_present) {
            match_fully(&pod->resident);
            assert_int_equal(pod->resident.cohort->anti_affinity_count,
                             has_anti && is_selected(scene, 0, pod));
        }
    }
}

static void compare(const struct scene *scene)
{
    for (size_t i = 0; i < SELECTORS; i++) {
        const struct selector_count *counter =
            selector_counts_find(scene->counts, tt_str_c(selectors[i]));
        bool is_held = false;
        struct node_tally expected[PLACES] = {{.pods = 0}};
        for (size_t k = 0; k < PODS; k++) {
            const struct test_pod *pod = &scene->pods[k];
            is_held |= pod->is_present && pod->holds == i;
            if (pod->is_present && pod->resident.slot != NO_SLOT && is_selected(scene, i, pod)) {
                expected[pod->resident.slot].pods++;
                expected[pod->resident.slot].deleting += pod->resident.is_deleting ? 1 : 0;
            }
        }
        assert_int_equal(counter != NULL, is_held);
        for (size_t k = 0; is_held && k < PLACES; k++) {
            struct node_tally actual =
                k < counter->slot_count ? counter->slots[k] : (struct node_tally){.pods = 0};
            assert_int_equal(actual.pods, expected[k].pods);
            assert_int_equal(actual.deleting, expected[k].deleting);
        }
    }
}

static void add_random_pod(struct scene *scene, struct test_pod *pod, struct tt_rng *rng)
{
    char json[128];
    *pod = (struct test_pod){.is_present = true,
                             .space = tt_rng_below(rng, SPACES),
                             .label = tt_rng_below(rng, LABELS),
                             .holds = tt_rng_below(rng, 4 * SELECTORS)};
    (void)snprintf(json, sizeof json, "{\"metadata\":{\"labels\":%s}}", labels[pod->label]);
    const struct tt_view view = {.root = parse(scene, json),
                                 .ref = {.ns = tt_str_c(spaces[pod->space])}};
    counted_pod_add(&pod->resident, scene->counts, &view);
    if (pod->holds < SELECTORS) {
        assert_true(counted_pod_hold(&pod->resident, tt_str_c(selectors[pod->holds])));
    } else {
        pod->holds = SELECTORS;
    }
}

static void change_namespace(struct scene *scene, size_t space)
{
    scene->is_of_team[space] = !scene->is_of_team[space];
    const char *json =
        scene->is_of_team[space] ? "{\"metadata\":{\"labels\":{\"team\":\"x\"}}}" : "{}";
    (void)selector_counts_update_namespace(scene->counts, tt_str_c(spaces[space]),
                                           parse(scene, json));
}

static void counts_match_a_full_recount(void **state)
{
    (void)state;
    struct scene scene = {.arena = tt_arena_new(4 << 10, 64 << 20),
                          .counts = selector_counts_new()};
    struct tt_rng rng;
    tt_rng_seed(&rng, 3);
    for (size_t i = 0; i < STEPS; i++) {
        struct test_pod *pod = &scene.pods[tt_rng_below(&rng, PODS)];
        uint64_t what = tt_rng_below(&rng, 20);
        if (!pod->is_present) {
            add_random_pod(&scene, pod, &rng);
        } else if (what < 3) {
            size_t budget = 1; /* one match */
            TT_IGNORE(counted_pod_match(&pod->resident, &budget));
        } else if (what < 10) {
            counted_pod_move(&pod->resident, (uint32_t)tt_rng_below(&rng, PLACES));
        } else if (what < 12) {
            counted_pod_move(&pod->resident, NO_SLOT);
        } else if (what < 15) {
            counted_pod_set_deleting(&pod->resident, !pod->resident.is_deleting);
        } else if (what < 19) {
            counted_pod_remove(&pod->resident);
            pod->is_present = false;
        } else {
            change_namespace(&scene, tt_rng_below(&rng, SPACES));
        }
        if (i % 16 == 0) {
            match_all(&scene);
            compare(&scene);
            tt_arena_reset(scene.arena);
        }
    }
    for (size_t i = 0; i < PODS; i++) {
        counted_pod_remove(&scene.pods[i].resident); /* a no-op for absent pods */
    }
    selector_counts_free(scene.counts);
    tt_arena_free(scene.arena);
}

/* Requests `count` new selector counts for a pod in `ns` and returns how many were granted. */
static size_t hold_new(struct scene *scene, struct counted_pod *resident, const char *ns,
                       size_t count)
{
    const struct tt_view view = {.root = parse(scene, "{}"), .ref = {.ns = tt_str_c(ns)}};
    size_t held = 0;
    counted_pod_add(resident, scene->counts, &view);
    for (size_t i = 0; i < count; i++) {
        char text[128];
        (void)snprintf(text, sizeof text,
                       "{\"key\":\"\",\"all\":[{\"in\":[\"%s\"],\"by\":null,\"of\":{"
                       "\"matchLabels\":{\"app\":\"%zu\"}}}]}",
                       ns, i);
        held += counted_pod_hold(resident, tt_str_c(text));
    }
    assert_int_equal(resident->holds.count, held);
    return held;
}

static void selector_counts_are_limited_per_namespace(void **state)
{
    (void)state;
    enum { SHARE = 4096, GREEDY = 8 };
    static const char *const greedy[GREEDY] = {"a", "b", "c", "d", "e", "f", "g", "h"};
    struct scene scene = {.arena = tt_arena_new(4 << 10, 64 << 20),
                          .counts = selector_counts_new()};
    struct counted_pod pods[GREEDY] = {{.slot = 0}}, other = {.slot = 0};
    for (size_t i = 0; i < GREEDY; i++) {
        assert_int_equal(hold_new(&scene, &other, "shop", 1), 1);
        counted_pod_remove(&other);
        assert_int_equal(hold_new(&scene, &pods[i], greedy[i], SHARE + 1), SHARE);
    }
    assert_int_equal(hold_new(&scene, &other, "shop", 1), 0); /* the global limit is reached */
    counted_pod_remove(&other);
    counted_pod_remove(&pods[0]);
    assert_int_equal(hold_new(&scene, &other, "shop", 1), 1);
    counted_pod_remove(&other);
    for (size_t i = 0; i < GREEDY; i++) {
        counted_pod_remove(&pods[i]);
    }
    selector_counts_free(scene.counts);
    tt_arena_free(scene.arena);
}

static void add_numbered(struct scene *scene, struct counted_pod *pod, size_t number)
{
    char json[64];
    (void)snprintf(json, sizeof json, "{\"metadata\":{\"labels\":{\"n\":\"%zu\"}}}", number);
    const struct tt_view view = {.ref.ns = TT_STR("a"), .root = parse(scene, json)};
    counted_pod_add(pod, scene->counts, &view);
}

static void matches_are_limited_per_namespace(void **state)
{
    enum { COUNTERS = 2048, COHORTS = (1 << 20) / COUNTERS };
    struct scene scene = {.arena = tt_arena_new(4096, 16 << 20), .counts = selector_counts_new()};
    struct counted_pod *pods = tt_xcalloc(COHORTS + 1, sizeof *pods);
    char text[128];
    (void)state;
    add_numbered(&scene, &pods[0], 0);
    for (size_t i = 0; i < COUNTERS; i++) {
        (void)snprintf(text, sizeof text,
                       "{\"key\":\"k%zu\",\"all\":[{\"in\":[\"a\"],\"by\":null,\"of\":{}}]}", i);
        assert_true(counted_pod_hold(&pods[0], tt_str_c(text)));
    }
    match_fully(&pods[0]);
    for (size_t i = 1; i < COHORTS; i++) {
        add_numbered(&scene, &pods[i], i);
        match_fully(&pods[i]);
    }
    counted_pod_remove(&pods[1]); /* returns its matches */
    add_numbered(&scene, &pods[1], 1);
    match_fully(&pods[1]);
    assert_non_null(selector_counts_find(scene.counts, tt_str_c(text)));
    add_numbered(&scene, &pods[COHORTS], COHORTS);
    match_fully(&pods[COHORTS]);
    assert_int_equal(pods[COHORTS].cohort->matchers.count, 0);
    assert_null(selector_counts_find(scene.counts, tt_str_c(text)));
    for (size_t i = COHORTS + 1; i-- > 0;) {
        counted_pod_remove(&pods[i]);
    }
    tt_free(pods);
    selector_counts_free(scene.counts);
    tt_arena_free(scene.arena);
}

static void invalid_selector_stays_in_its_namespace(void **state)
{
    struct scene scene = {.arena = tt_arena_new(4096, 1 << 20), .counts = selector_counts_new()};
    struct counted_pod pod = {.cohort = NULL};
    (void)state;
    add_numbered(&scene, &pod, 0);
    assert_true(counted_pod_hold(&pod, TT_STR("{\"key\":\"\",\"all\":[{\"in\":[\"a\"],\"by\":null,"
                                              "\"of\":{\"matchLabels\":{\"\":\"\"}}}]}")));
    assert_non_null(pod.holds.items[0]->only_ns);
    counted_pod_remove(&pod);
    selector_counts_free(scene.counts);
    tt_arena_free(scene.arena);
}

static void the_cost_of_a_selector_bounds_its_memory(void **state)
{
    (void)state;
    struct scene scene = {.arena = tt_arena_new(4096, 1 << 20), .counts = selector_counts_new()};
    for (size_t count = 1; count < 256; count++) {
        struct counted_pod pod = {.cohort = NULL};
        TT_AUTO_BUF struct tt_buf text;
        tt_buf_init(&text, 4096);
        tt_buf_c(&text, "{\"key\":\"\",\"all\":[{\"in\":[\"a\"],\"by\":null,\"of\":{"
                        "\"matchExpressions\":[{\"key\":\"a\",\"operator\":\"In\",\"values\":[");
        for (size_t i = 0; i < count; i++) {
            tt_buf_c(&text, "\"\",");
        }
        tt_buf_c(&text, "\"v\"]}]}}]}");
        add_numbered(&scene, &pod, 0);
        assert_true(counted_pod_hold(&pod, tt_buf_view(&text)));
        assert_int_equal(pod.holds.items[0]->scope_count, 1);
        assert_in_range(tt_arena_used(pod.holds.items[0]->arena), 1,
                        2048 * selector_count_cost(tt_buf_view(&text)));
        counted_pod_remove(&pod);
    }
    selector_counts_free(scene.counts);
    tt_arena_free(scene.arena);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_cost_of_a_selector_bounds_its_memory),
        cmocka_unit_test(counts_match_a_full_recount),
        cmocka_unit_test(selector_counts_are_limited_per_namespace),
        cmocka_unit_test(matches_are_limited_per_namespace),
        cmocka_unit_test(invalid_selector_stays_in_its_namespace),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
