/* Tests the change tracker, and the watches that it lets continue after a compaction. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "api/serve/history/change_tracker.h"
#include "api/watch/broadcaster.h"
#include "base/cpu_share.h"
#include "tests/support/store_fixture.h"

#define MAPS "o/core/configmaps/"

struct bench {
    struct store_fixture fixture;
    struct tt_change_tracker *tracker;
    uint64_t now_ms;
    unsigned events, events_max; /* that the watch has sent, and that its client accepts */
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

static int client_write(void *ctx, const struct tt_http_part *part, enum tt_watch_line_type type)
{
    struct bench *bench = ctx;
    assert_int_not_equal(type, TT_WATCH_LINE_LAST);
    if (bench->events == bench->events_max) {
        return TT_EBUSY;
    }
    bench->events++;
    part->release(part->owner);
    return TT_OK;
}

static bool client_is_unchanged(void *ctx, const struct tt_version *version, struct tt_str scope,
                                uint64_t revision)
{
    return tt_change_tracker_is_unchanged(((struct bench *)ctx)->tracker, version, scope, revision);
}

static void client_ended(void *ctx)
{
    assert_null(ctx); /* the watch must not end */
}

static uint64_t bench_ns(void *ctx)
{
    return ((struct bench *)ctx)->now_ms * 1000000;
}

static void slow_initial_events_survive_compaction(void **state)
{
    enum { OBJECTS = 10 };
    struct bench *bench = *state;
    const struct tt_clock clock = {bench_ns, bench_ns, bench};
    struct tt_cpu_share *cpu = tt_cpu_share_new(&clock, 10);
    struct tt_broadcaster *broadcaster =
        tt_broadcaster_new(bench->fixture.store, NULL, &clock, cpu, 0);
    struct tt_registry *registry;
    struct tt_watch *watch;
    assert_int_equal(tt_registry_new(&registry, NULL), TT_OK);
    for (int i = 0; i < OBJECTS; i++) {
        TT_AUTO_FREE char *key = tt_xasprintf(MAPS "a/%d", i);
        (void)put(bench, key);
    }
    struct tt_kinds *kinds = tt_registry_get(registry);
    const struct tt_watch_config config = {
        .kinds = kinds,
        .kind = tt_kinds_resource(kinds, TT_STR(""), TT_STR("v1"), TT_STR("configmaps")),
        .ns = TT_STR("a"),
        .start = TT_WATCH_LIST_FIRST,
        .version = tt_store_version(bench->fixture.store),
        .client = TT_STR("u"),
        .account = tt_cpu_account(TT_STR("a")),
        .sink = {.write = client_write,
                 .ended = client_ended,
                 .is_unchanged = client_is_unchanged,
                 .ctx = bench}};
    assert_int_equal(tt_watch_start(broadcaster, &config, &watch, NULL), TT_OK);
    tt_version_unref(config.version);
    tt_watch_run(watch);
    while (bench->events_max++ <= OBJECTS) {
        churn(bench);
        tt_broadcaster_tick(broadcaster, bench->now_ms);
        tt_watch_drained(watch);
        (void)tt_broadcaster_work(broadcaster);
    }
    assert_int_equal(bench->events, OBJECTS);
    assert_true(tt_watch_is_visited(watch));
    tt_broadcaster_free(broadcaster);
    tt_kinds_unref(kinds);
    tt_registry_free(registry);
    tt_cpu_share_free(cpu);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_deletion_changes_only_its_collections),
        TEST(revisions_expire_within_five_minutes),
        TEST(unread_revisions_count_as_changes),
        TEST(a_snapshot_installation_counts_as_a_change),
        TEST(slow_initial_events_survive_compaction),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
