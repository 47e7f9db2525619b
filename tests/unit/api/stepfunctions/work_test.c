/* Compares the index of unclaimed Tasks with a full scan. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "api/stepfunctions/work.h"
#include "base/rng.h"
#include "tests/support/store_fixture.h"

enum { NAMES = 40, STEPS = 2000, SEED = 20261223 };

struct bench {
    struct store_fixture fixture;
    struct states_work *work;
    struct tt_arena *scratch;
    uint64_t now_ms;
    char phases[NAMES]; /* 0: absent, 'f': unclaimed, 'r': running */
};

static int setup(void **state)
{
    struct bench *b = TT_NEW(struct bench);
    store_fixture_init(&b->fixture);
    b->work = states_work_new();
    b->scratch = tt_arena_new(1 << 16, 1 << 24);
    *state = b;
    return 0;
}

static int teardown(void **state)
{
    struct bench *b = *state;
    states_work_free(b->work);
    tt_arena_free(b->scratch);
    store_fixture_fini(&b->fixture);
    tt_free(b);
    return 0;
}

/* Stores Task number `name` in `phase`, or deletes it for phase 0. Tasks alternate between two
 * resources. */
static void put(struct bench *b, unsigned name, char phase)
{
    char key[100], json[200];
    (void)snprintf(key, sizeof key, "o/workflow.tutti.dev/tasks/shop/t%u", name);
    (void)snprintf(json, sizeof json,
                   "{\"metadata\":{\"name\":\"t%u\"},\"spec\":{\"resource\":\"w%u\"}%s}", name,
                   name % 2, phase == 'r' ? ",\"status\":{\"phase\":\"Running\"}" : "");
    if (phase != 0) {
        (void)store_fixture_put(&b->fixture, key, json);
    } else if (b->phases[name] != 0) {
        (void)store_fixture_delete(&b->fixture, key);
    }
    b->phases[name] = phase;
}

static void follow(struct bench *b)
{
    bool is_caught_up = false;
    for (int i = 0; i < 100 && !is_caught_up; i++) {
        struct tt_version *version = tt_store_version(b->fixture.store);
        is_caught_up = states_work_sync(b->work, version, b->scratch);
        tt_version_unref(version);
    }
    assert_true(is_caught_up);
}

/* Finds a Task after all earlier reservations have expired. */
static struct tt_str find(struct bench *b, const char *ns, const char *resource, size_t choices)
{
    bool has_reserved = true;
    b->now_ms += STATES_RESERVATION_MS;
    struct tt_str name = states_work_find(b->work, tt_str_c(ns), tt_str_c(resource), choices,
                                          b->now_ms, &has_reserved);
    assert_false(has_reserved);
    return name;
}

/* Asserts that the index returns exactly the unclaimed Tasks of `resource`. */
static void assert_found(struct bench *b, unsigned resource)
{
    bool seen[NAMES] = {false};
    char text[8];
    unsigned expected = 0, found = 0;
    (void)snprintf(text, sizeof text, "w%u", resource);
    for (unsigned i = resource; i < NAMES; i += 2) {
        expected += b->phases[i] == 'f';
    }
    for (size_t choices = 1; choices <= NAMES; choices++) {
        struct tt_str name = find(b, "shop", text, choices);
        uint64_t number = 0;
        assert_int_equal(name.len > 0, expected > 0);
        if (name.len > 0) {
            assert_true(tt_str_to_u64(tt_str_skip(name, 1), &number) && number < NAMES);
            assert_true(b->phases[number] == 'f' && number % 2 == resource);
            found += !seen[number];
            seen[number] = true;
        }
    }
    assert_int_equal(found, expected);
}

static void index_matches_full_scan(void **state)
{
    struct bench *b = *state;
    static const char phases[] = {0, 'f', 'r'};
    struct tt_rng rng;
    tt_rng_seed(&rng, SEED);
    for (int i = 0; i < STEPS; i++) {
        put(b, (unsigned)tt_rng_below(&rng, NAMES), phases[tt_rng_below(&rng, 3)]);
        if (tt_rng_chance(&rng, 0.1)) {
            follow(b);
            assert_found(b, 0);
            assert_found(b, 1);
        }
    }
}

/* Catching up is incremental, so a backlog does not block the thread's other requests. */
static void backlog_is_processed_incrementally(void **state)
{
    enum { MANY = 10000 };
    struct bench *b = *state;
    follow(b);
    for (unsigned i = 0; i < MANY; i++) {
        put(b, i % NAMES, i / NAMES % 2 == 0 ? 'r' : 'f');
    }
    struct tt_version *version = tt_store_version(b->fixture.store);
    assert_false(states_work_sync(b->work, version, b->scratch));
    tt_version_unref(version);
    follow(b);
    assert_found(b, 0);
    assert_found(b, 1);
}

/* Stores 20 Tasks of 1 MiB for `resource`, and checks that one step does not index them all. */
static void check_large_tasks(struct bench *b, const char *resource)
{
    TT_AUTO_FREE char *json = tt_xasprintf(
        "{\"metadata\":{\"name\":\"t\"},\"spec\":{\"input\":\"%*s\",\"resource\":\"%s\"}}", 1 << 20,
        "", resource);
    for (unsigned i = 0; i < 20; i++) {
        TT_AUTO_FREE char *key = tt_xasprintf("o/workflow.tutti.dev/tasks/shop/%s-%u", resource, i);
        (void)store_fixture_put(&b->fixture, key, json);
    }
    struct tt_version *version = tt_store_version(b->fixture.store);
    bool is_caught_up = states_work_sync(b->work, version, b->scratch);
    tt_version_unref(version);
    assert_false(is_caught_up);
    follow(b);
    assert_false(tt_str_eq(find(b, "shop", resource, 19), find(b, "shop", resource, 20)));
}

static void large_tasks_are_processed_incrementally(void **state)
{
    check_large_tasks(*state, "listed");
    check_large_tasks(*state, "followed");
}

static void tasks_are_scoped_by_namespace_and_resource(void **state)
{
    struct bench *b = *state;
    put(b, 0, 'f');
    follow(b);
    assert_int_equal(find(b, "else", "w0", 1).len, 0);
    assert_int_equal(find(b, "shop", "w", 1).len, 0);
}

static void resource_that_no_poll_can_name_is_not_indexed(void **state)
{
    struct bench *b = *state;
    char resource[1026] = "", json[1100];
    for (size_t size = 1024; size <= 1025; size++) {
        memset(resource, 'a', size);
        (void)snprintf(json, sizeof json,
                       "{\"metadata\":{\"name\":\"t\"},\"spec\":{\"resource\":\"%s\"}}", resource);
        (void)store_fixture_put(&b->fixture, "o/workflow.tutti.dev/tasks/shop/t", json);
        follow(b);
        assert_int_equal(find(b, "shop", resource, 1).len > 0, size == 1024);
    }
}

static void task_is_reserved_only_once(void **state)
{
    static const struct {
        uint64_t now_ms;
        bool is_found;
    } polls[] = {{0, true},
                 {STATES_RESERVATION_MS - 1, false},
                 {STATES_RESERVATION_MS, true},
                 {STATES_RESERVATION_MS, true}};
    struct bench *b = *state;
    put(b, 0, 'f');
    follow(b);
    for (size_t i = 0; i < sizeof polls / sizeof polls[0]; i++) {
        bool has_reserved;
        struct tt_str name = states_work_find(b->work, TT_STR("shop"), TT_STR("w0"), 1,
                                              polls[i].now_ms, &has_reserved);
        assert_int_equal(name.len > 0, polls[i].is_found);
        assert_int_equal(has_reserved, !polls[i].is_found);
    }
}

int main(void)
{
    const struct CMUnitTest cases[] = {
        cmocka_unit_test_setup_teardown(task_is_reserved_only_once, setup, teardown),
        cmocka_unit_test_setup_teardown(resource_that_no_poll_can_name_is_not_indexed, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(large_tasks_are_processed_incrementally, setup, teardown),
        cmocka_unit_test_setup_teardown(index_matches_full_scan, setup, teardown),
        cmocka_unit_test_setup_teardown(backlog_is_processed_incrementally, setup, teardown),
        cmocka_unit_test_setup_teardown(tasks_are_scoped_by_namespace_and_resource, setup,
                                        teardown),
    };
    return cmocka_run_group_tests(cases, NULL, NULL);
}
