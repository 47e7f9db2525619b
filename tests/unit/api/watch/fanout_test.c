/* Tests that watches which are not live add nothing to the cost of a change. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "api/watch/broadcaster.h"
#include "base/cpu_share.h"
#include "tests/support/store_fixture.h"

enum { WATCHES = 16, CHANGES = 4 };

static uint64_t read_clock(void *ctx)
{
    (void)ctx;
    return 1000000000;
}

static int write_busy(void *ctx, const struct tt_http_part *part, enum tt_watch_line_type type)
{
    (void)part, (void)type;
    ++*(size_t *)ctx;
    return TT_EBUSY;
}

static void on_ended(void *ctx)
{
    (void)ctx;
}

static void put(struct store_fixture *fixture, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        (void)store_fixture_put(fixture, "o/core/configmaps/a/x",
                                "{\"kind\":\"ConfigMap\",\"metadata\":{\"name\":\"x\"}}");
    }
}

static void publish(struct tt_broadcaster *broadcaster, struct tt_store *store)
{
    TT_AUTO(tt_version) version = tt_store_version(store);
    tt_broadcaster_publish(broadcaster, version);
}

static void blocked_watches_are_not_visited(void **state)
{
    const struct tt_clock clock = {read_clock, read_clock, NULL};
    struct store_fixture fixture;
    struct tt_registry *registry;
    size_t write_count = 0;
    (void)state;
    store_fixture_init(&fixture);
    assert_int_equal(tt_registry_new(&registry, NULL), TT_OK);
    struct tt_kinds *kinds = tt_registry_get(registry);
    struct tt_cpu_share *cpu = tt_cpu_share_new(&clock, 10);
    struct tt_broadcaster *broadcaster =
        tt_broadcaster_new(fixture.store, NULL, &clock, cpu, WATCHES);
    const struct tt_watch_config config = {
        .kinds = kinds,
        .kind = tt_kinds_resource(kinds, TT_STR(""), TT_STR("v1"), TT_STR("configmaps")),
        .ns = TT_STR("a"),
        .client = TT_STR("u"),
        .sink = {.write = write_busy, .ended = on_ended, .ctx = &write_count}};
    struct tt_watch *watches[WATCHES];
    for (size_t i = 0; i < WATCHES; i++) {
        assert_int_equal(tt_watch_start(broadcaster, &config, &watches[i], NULL), TT_OK);
        tt_watch_run(watches[i]);
        assert_false(tt_broadcaster_work(broadcaster));
        assert_true(tt_watch_is_visited(watches[i]));
    }
    put(&fixture, 1);
    publish(broadcaster, fixture.store);
    put(&fixture, CHANGES);
    publish(broadcaster, fixture.store);
    for (size_t i = 0; i < WATCHES; i++) {
        assert_false(tt_watch_is_visited(watches[i]));
    }
    assert_int_equal(write_count, WATCHES);
    tt_broadcaster_free(broadcaster);
    tt_cpu_share_free(cpu);
    tt_kinds_unref(kinds);
    tt_registry_free(registry);
    store_fixture_fini(&fixture);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(blocked_watches_are_not_visited)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
