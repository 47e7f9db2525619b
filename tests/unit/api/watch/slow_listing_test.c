/* Tests a watch whose initial events take longer than the history lasts. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "api/watch/broadcaster.h"
#include "base/cpu_share.h"
#include "store/cache/watch_cache.h"
#include "tests/support/store_fixture.h"

enum { OBJECTS = 10 };

struct bench {
    struct store_fixture fixture;
    uint64_t now_ms;
    unsigned events, events_max; /* that the watch has sent, and that its client accepts */
};

static uint64_t put(struct bench *bench, int number, const char *value)
{
    TT_AUTO_FREE char *key = tt_xasprintf("o/core/configmaps/a/%d", number);
    TT_AUTO_FREE char *json = tt_xasprintf(
        "{\"kind\":\"ConfigMap\",\"apiVersion\":\"v1\",\"metadata\":{\"name\":\"%s\"}}", value);
    return store_fixture_put(&bench->fixture, key, json);
}

/* Updates the last object and, a second later, the cache. Then compacts the history. */
static void churn(struct bench *bench)
{
    uint64_t revision = put(bench, OBJECTS - 1, "after");
    TT_AUTO(tt_version) version = tt_store_version(bench->fixture.store);
    bench->now_ms += 1000;
    tt_watch_cache_tick(version, bench->now_ms);
    (void)store_fixture_apply(&bench->fixture, tt_command_compact(revision));
}

static int client_write(void *ctx, const struct tt_http_part *part, enum tt_watch_line_type type)
{
    struct bench *bench = ctx;
    assert_int_not_equal(type, TT_WATCH_LINE_LAST);
    if (bench->events == bench->events_max) {
        return TT_EBUSY;
    }
    bool is_initial = bench->events++ < OBJECTS;
    assert_true(tt_str_find_str(part->bytes, is_initial ? TT_STR("before") : TT_STR("after")) >= 0);
    part->release(part->owner);
    return TT_OK;
}

static void client_ended(void *ctx)
{
    assert_null(ctx); /* the watch must not end */
}

static uint64_t bench_ns(void *ctx)
{
    return ((struct bench *)ctx)->now_ms * 1000000;
}

static struct tt_watch *start_watch(struct bench *bench, struct tt_broadcaster *broadcaster,
                                    struct tt_kinds *kinds)
{
    TT_AUTO(tt_version) version = tt_store_version(bench->fixture.store);
    struct tt_watch *watch;
    const struct tt_watch_config config = {
        .kinds = kinds,
        .kind = tt_kinds_resource(kinds, TT_STR(""), TT_STR("v1"), TT_STR("configmaps")),
        .ns = TT_STR("a"),
        .start = TT_WATCH_LIST_FIRST,
        .version = version,
        .client = TT_STR("u"),
        .account = tt_cpu_account(TT_STR("a")),
        .sink = {.write = client_write, .ended = client_ended, .ctx = bench}};
    assert_int_equal(tt_watch_start(broadcaster, &config, &watch, NULL), TT_OK);
    tt_watch_run(watch);
    return watch;
}

static void initial_events_and_later_changes_survive_compaction(void **state)
{
    struct bench bench = {0};
    const struct tt_clock clock = {bench_ns, bench_ns, &bench};
    struct tt_registry *registry;
    (void)state;
    store_fixture_init(&bench.fixture);
    struct tt_cpu_share *cpu = tt_cpu_share_new(&clock, 10);
    struct tt_broadcaster *broadcaster =
        tt_broadcaster_new(bench.fixture.store, NULL, &clock, cpu, 0);
    assert_int_equal(tt_registry_new(&registry, NULL), TT_OK);
    struct tt_kinds *kinds = tt_registry_get(registry);
    for (int i = 0; i < OBJECTS; i++) {
        (void)put(&bench, i, "before");
    }
    struct tt_watch *watch = start_watch(&bench, broadcaster, kinds);
    for (unsigned i = 1; i <= OBJECTS; i++) {
        bench.events_max = i < OBJECTS ? i : UINT16_MAX;
        churn(&bench);
        tt_broadcaster_tick(broadcaster, bench.now_ms);
        tt_watch_drained(watch);
        (void)tt_broadcaster_work(broadcaster);
    }
    assert_int_equal(bench.events, 2 * OBJECTS);
    assert_true(tt_watch_is_visited(watch));
    tt_broadcaster_free(broadcaster);
    tt_kinds_unref(kinds);
    tt_registry_free(registry);
    tt_cpu_share_free(cpu);
    store_fixture_fini(&bench.fixture);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(initial_events_and_later_changes_survive_compaction),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
