/* Tests the time slice of watches that are exempt from the CPU share. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "api/watch/broadcaster.h"
#include "base/cpu_share.h"
#include "tests/support/store_fixture.h"

enum { OBJECTS = 100, EVENT_NS = 900000 };

struct bench {
    struct store_fixture fixture;
    struct tt_registry *registry;
    struct tt_kinds *kinds;
    struct tt_kind kind; /* a modifiable copy */
    struct tt_type type; /* likewise */
    struct tt_clock clock;
    struct tt_cpu_share *cpu;
    struct tt_broadcaster *broadcaster;
    uint64_t events; /* each advances the clock by EVENT_NS */
};

static uint64_t bench_ns(void *ctx)
{
    return ((struct bench *)ctx)->events * EVENT_NS;
}

static int client_write(void *ctx, const struct tt_http_part *part, enum tt_watch_line_type type)
{
    ((struct bench *)ctx)->events += type == TT_WATCH_LINE_EVENT;
    part->release(part->owner);
    return TT_OK;
}

static void client_ended(void *ctx)
{
    (void)ctx;
}

static int setup(void **state)
{
    struct bench *bench = TT_NEW(struct bench);
    store_fixture_init(&bench->fixture);
    assert_int_equal(tt_registry_new(&bench->registry, NULL), TT_OK);
    bench->kinds = tt_registry_get(bench->registry);
    bench->kind = *tt_kinds_resource(bench->kinds, TT_STR(""), TT_STR("v1"), TT_STR("configmaps"));
    bench->type = *bench->kind.type;
    bench->kind.type = &bench->type;
    bench->clock = (struct tt_clock){bench_ns, bench_ns, bench};
    bench->cpu = tt_cpu_share_new(&bench->clock, 10);
    bench->broadcaster =
        tt_broadcaster_new(bench->fixture.store, NULL, &bench->clock, bench->cpu, 0);
    *state = bench;
    return 0;
}

static int teardown(void **state)
{
    struct bench *bench = *state;
    tt_broadcaster_close(bench->broadcaster);
    tt_broadcaster_free(bench->broadcaster);
    tt_cpu_share_free(bench->cpu);
    tt_kinds_unref(bench->kinds);
    tt_registry_free(bench->registry);
    store_fixture_fini(&bench->fixture);
    tt_free(bench);
    return 0;
}

static void put_objects(struct bench *bench)
{
    for (int i = 0; i < OBJECTS; i++) {
        TT_AUTO_FREE char *key = tt_xasprintf("o/core/configmaps/a/%d", i);
        (void)store_fixture_put(
            &bench->fixture, key,
            "{\"kind\":\"ConfigMap\",\"apiVersion\":\"v1\",\"metadata\":{\"name\":\"x\"}}");
    }
}

static void start_watch(struct bench *bench)
{
    TT_AUTO(tt_version) version = tt_store_version(bench->fixture.store);
    struct tt_watch *watch;
    const struct tt_watch_config config = {
        .kinds = bench->kinds,
        .kind = &bench->kind,
        .ns = TT_STR("a"),
        .start = TT_WATCH_LIST_FIRST,
        .version = version,
        .client = TT_STR("admin"),
        .account = TT_CPU_EXEMPT,
        .sink = {.write = client_write, .ended = client_ended, .ctx = bench}};
    assert_int_equal(tt_watch_start(bench->broadcaster, &config, &watch, NULL), TT_OK);
    tt_watch_run(watch);
}

/* Returns the number of events when no work remains. */
static uint64_t finish(struct bench *bench)
{
    for (int i = 0; i < OBJECTS && tt_broadcaster_work(bench->broadcaster); i++) {
    }
    return bench->events;
}

/* Returns the number of events that a live watch receives in one turn. */
static uint64_t publish_objects(struct bench *bench)
{
    start_watch(bench);
    assert_int_equal(finish(bench), 0);
    put_objects(bench);
    TT_AUTO(tt_version) version = tt_store_version(bench->fixture.store);
    tt_broadcaster_publish(bench->broadcaster, version);
    return bench->events;
}

static void initial_events_yield(void **state)
{
    struct bench *bench = *state;
    put_objects(bench);
    start_watch(bench);
    assert_true(tt_broadcaster_work(bench->broadcaster));
    assert_in_range(bench->events, 15, 25);
    assert_int_equal(finish(bench), OBJECTS);
}

static void ordinary_changes_do_not_yield(void **state)
{
    assert_int_equal(publish_objects(*state), OBJECTS);
}

static void changes_that_need_defaults_yield(void **state)
{
    struct bench *bench = *state;
    bench->kind.defined_at = UINT64_MAX;
    bench->type.has_defaults = true;
    assert_in_range(publish_objects(bench), 50, 60);
    assert_int_equal(finish(bench), OBJECTS);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(initial_events_yield, setup, teardown),
        cmocka_unit_test_setup_teardown(ordinary_changes_do_not_yield, setup, teardown),
        cmocka_unit_test_setup_teardown(changes_that_need_defaults_yield, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
