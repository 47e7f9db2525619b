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

enum { PODS = 60, PLACES = 7, STEPS = 20000, SPACES = 3, LABELS = 4, ASKED = 6 };

static const char *const spaces[SPACES] = {"a", "b", "c"};
static const char *const labels[LABELS] = {"{}", "{\"app\":\"web\"}", "{\"app\":\"db\"}",
                                           "{\"app\":\"web\",\"tier\":\"x\"}"};
static const char *const asked[ASKED] = {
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

struct somebody {
    struct resident resident;
    bool is_there; /* added to the selector counts */
    size_t space;  /* index into spaces */
    size_t label;  /* index into labels */
    size_t holds;  /* index into selectors; SELECTORS for none */
};
struct scene {
    struct tt_arena *arena;     /* owned */
    struct census *census;      /* owned */
    struct somebody pods[PODS]; /* present or not */
    bool is_of_team[SPACES];    /* namespaces with the label team=x */
};

static yyjson_val *parse(struct scene *scene, const char *text)
{
    yyjson_doc *doc;
    assert_int_equal(tt_json_read(scene->arena, tt_str_c(text), &doc, NULL), TT_OK);
    return yyjson_doc_get_root(doc);
}

/* Reports whether `pod` matches selectors[`selector`], using an independent implementation. */
static bool is_meant(const struct scene *scene, size_t headcount, const struct somebody *pod)
{
    bool is_web = pod->label == 1 || pod->label == 3;
    switch (headcount) {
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
        return pod->holds == headcount; /* anti-affinity counts the pods that hold it */
    }
}

static void compare(const struct scene *scene)
{
    for (size_t i = 0; i < ASKED; i++) {
        const struct headcount *headcount = census_find(scene->census, tt_str_c(asked[i]));
        bool is_held = false;
        struct here expected[PLACES] = {{.pods = 0}};
        for (size_t k = 0; k < PODS; k++) {
            const struct somebody *pod = &scene->pods[k];
            is_held |= pod->is_there && pod->holds == i;
            if (pod->is_there && pod->resident.place != CENSUS_NOWHERE && is_meant(scene, i, pod)) {
                expected[pod->resident.place].pods++;
                expected[pod->resident.place].ending += pod->resident.is_ending ? 1 : 0;
            }
        }
        assert_int_equal(headcount != NULL, is_held);
        for (size_t k = 0; is_held && k < PLACES; k++) {
            struct here here =
                k < headcount->place_count ? headcount->places[k] : (struct here){.pods = 0};
            assert_int_equal(here.pods, expected[k].pods);
            assert_int_equal(here.ending, expected[k].ending);
        }
    }
}

static void come(struct scene *scene, struct somebody *pod, struct tt_rng *rng)
{
    char json[128];
    *pod = (struct somebody){.is_there = true,
                             .space = tt_rng_below(rng, SPACES),
                             .label = tt_rng_below(rng, LABELS),
                             .holds = tt_rng_below(rng, 4 * ASKED)};
    (void)snprintf(json, sizeof json, "{\"metadata\":{\"labels\":%s}}", labels[pod->label]);
    const struct tt_view view = {.root = parse(scene, json),
                                 .ref = {.ns = tt_str_c(spaces[pod->space])}};
    resident_come(&pod->resident, scene->census, &view);
    if (pod->holds < ASKED) {
        assert_true(resident_hold(&pod->resident, tt_str_c(asked[pod->holds])));
    } else {
        pod->holds = ASKED;
    }
}

static void change_namespace(struct scene *scene, size_t space)
{
    scene->is_of_team[space] = !scene->is_of_team[space];
    const char *json =
        scene->is_of_team[space] ? "{\"metadata\":{\"labels\":{\"team\":\"x\"}}}" : "{}";
    (void)census_see_namespace(scene->census, tt_str_c(spaces[space]), parse(scene, json));
}

static void counts_equal_what_a_look_at_everybody_finds(void **state)
{
    (void)state;
    struct scene scene = {.arena = tt_arena_new(4 << 10, 64 << 20), .census = census_new()};
    struct tt_rng rng;
    tt_rng_seed(&rng, 3);
    for (size_t i = 0; i < STEPS; i++) {
        struct somebody *pod = &scene.pods[tt_rng_below(&rng, PODS)];
        uint64_t what = tt_rng_below(&rng, 20);
        if (!pod->is_there) {
            come(&scene, pod, &rng);
        } else if (what < 10) {
            resident_move(&pod->resident, (uint32_t)tt_rng_below(&rng, PLACES));
        } else if (what < 12) {
            resident_move(&pod->resident, CENSUS_NOWHERE);
        } else if (what < 15) {
            resident_end(&pod->resident, !pod->resident.is_ending);
        } else if (what < 19) {
            resident_leave(&pod->resident);
            pod->is_there = false;
        } else {
            change_namespace(&scene, tt_rng_below(&rng, SPACES));
        }
        if (i % 16 == 0) {
            compare(&scene);
            tt_arena_reset(scene.arena);
        }
    }
    for (size_t i = 0; i < PODS; i++) {
        resident_leave(&scene.pods[i].resident); /* a no-op for absent pods */
    }
    census_free(scene.census);
    tt_arena_free(scene.arena);
}

/* Requests `count` new selector counts for a pod in `ns` and returns how many were granted. */
static size_t hold_new(struct scene *scene, struct resident *resident, const char *ns, size_t count)
{
    const struct tt_view view = {.root = parse(scene, "{}"), .ref = {.ns = tt_str_c(ns)}};
    size_t held = 0;
    resident_come(resident, scene->census, &view);
    for (size_t i = 0; i < count; i++) {
        char text[128];
        (void)snprintf(text, sizeof text,
                       "{\"key\":\"\",\"all\":[{\"in\":[\"%s\"],\"by\":null,\"of\":{"
                       "\"matchLabels\":{\"app\":\"%zu\"}}}]}",
                       ns, i);
        held += resident_hold(resident, tt_str_c(text));
    }
    assert_int_equal(resident->holds.count, held);
    return held;
}

static void a_namespace_has_its_share_of_headcounts(void **state)
{
    (void)state;
    enum { SHARE = 4096, GREEDY = 8 };
    static const char *const greedy[GREEDY] = {"a", "b", "c", "d", "e", "f", "g", "h"};
    struct scene scene = {.arena = tt_arena_new(4 << 10, 64 << 20), .census = census_new()};
    struct resident pods[GREEDY] = {{.place = 0}}, other = {.place = 0};
    for (size_t i = 0; i < GREEDY; i++) {
        assert_int_equal(hold_new(&scene, &other, "shop", 1), 1);
        resident_leave(&other);
        assert_int_equal(hold_new(&scene, &pods[i], greedy[i], SHARE + 1), SHARE);
    }
    assert_int_equal(hold_new(&scene, &other, "shop", 1), 0); /* the global limit is reached */
    resident_leave(&other);
    resident_leave(&pods[0]);
    assert_int_equal(hold_new(&scene, &other, "shop", 1), 1);
    resident_leave(&other);
    for (size_t i = 0; i < GREEDY; i++) {
        resident_leave(&pods[i]);
    }
    census_free(scene.census);
    tt_arena_free(scene.arena);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(counts_equal_what_a_look_at_everybody_finds),
        cmocka_unit_test(a_namespace_has_its_share_of_headcounts),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
