/* Tests the change tracker. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "api/serve/history/change_tracker.h"
#include "tests/support/store_fixture.h"

#define MAPS "o/core/configmaps/"

struct bench {
    struct store_fixture fixture;
    struct tt_change_tracker *tracker;
    uint64_t now_ms;
};

static int setup(void **state)
{
    struct bench *bench = *state = TT_NEW(struct bench);
    store_fixture_init(&bench->fixture);
    bench->tracker = tt_change_tracker_new();
    return 0;
}

static int teardown(void **state)
{
    struct bench *bench = *state;
    tt_change_tracker_free(bench->tracker);
    store_fixture_fini(&bench->fixture);
    tt_free(bench);
    return 0;
}

static uint64_t put(struct bench *bench, const char *key)
{
    return store_fixture_put(
        &bench->fixture, key,
        "{\"kind\":\"ConfigMap\",\"apiVersion\":\"v1\",\"metadata\":{\"name\":\"x\"}}");
}

/* Writes in another namespace, updates the tracker a second later and compacts the history. */
static void churn(struct bench *bench)
{
    uint64_t revision = put(bench, MAPS "ab/x");
    TT_AUTO(tt_version) version = tt_store_version(bench->fixture.store);
    bench->now_ms += 1000;
    tt_change_tracker_tick(bench->tracker, version, bench->now_ms);
    (void)store_fixture_apply(&bench->fixture, tt_command_compact(revision));
}

static bool is_unchanged(struct bench *bench, const char *scope, uint64_t revision)
{
    TT_AUTO(tt_version) version = tt_store_version(bench->fixture.store);
    return tt_change_tracker_is_unchanged(bench->tracker, version, tt_str_c(scope), revision);
}

static void a_deletion_changes_only_its_collections(void **state)
{
    struct bench *bench = *state;
    uint64_t revision = put(bench, MAPS "a/x");
    churn(bench);
    assert_true(is_unchanged(bench, MAPS "a/", revision));
    assert_false(is_unchanged(bench, MAPS, revision));
    (void)store_fixture_delete(&bench->fixture, MAPS "a/x");
    assert_false(is_unchanged(bench, MAPS "a/", revision));
    assert_false(is_unchanged(bench, MAPS "a/x", revision));
    assert_true(is_unchanged(bench, "o/core/secrets/", revision));
}

static void revisions_expire_within_five_minutes(void **state)
{
    struct bench *bench = *state;
    churn(bench);
    uint64_t revision = put(bench, MAPS "a/x");
    unsigned seconds = 0;
    for (; seconds < 600 && is_unchanged(bench, MAPS "a/", revision); seconds++) {
        churn(bench);
        assert_false(is_unchanged(bench, MAPS "a/", revision - 1));
    }
    assert_in_range(seconds, 270, 300);
}

static void unread_revisions_count_as_changes(void **state)
{
    struct bench *bench = *state;
    uint64_t revision = put(bench, MAPS "a/x");
    churn(bench);
    uint64_t deleted = store_fixture_delete(&bench->fixture, MAPS "a/x");
    (void)store_fixture_apply(&bench->fixture, tt_command_compact(deleted));
    assert_false(is_unchanged(bench, MAPS "a/", revision));
    assert_true(is_unchanged(bench, MAPS "a/", deleted));
    (void)store_fixture_apply(&bench->fixture, tt_command_leap(&(struct tt_leap){.by = 100}));
    assert_false(is_unchanged(bench, MAPS "a/", deleted + 1));
}

static void a_snapshot_installation_counts_as_a_change(void **state)
{
    struct bench *bench = *state;
    uint64_t revision = put(bench, MAPS "a/x");
    tt_store_clear(bench->fixture.store);
    assert_false(is_unchanged(bench, MAPS "a/", revision));
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_deletion_changes_only_its_collections),
        TEST(revisions_expire_within_five_minutes),
        TEST(unread_revisions_count_as_changes),
        TEST(a_snapshot_installation_counts_as_a_change),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
