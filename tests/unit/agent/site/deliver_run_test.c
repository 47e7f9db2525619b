/* Tests that the runs of a namespace are limited to its share of the site agent's CPU time. The
 * runs have no API clients, so they must end without a request. */
#include "agent/site/deliver_run.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

enum { TICK_CPU_NS = 20000000, NEARLY_ALL_MS = 6666 /* of a bucket, if used in no time */ };

static const char invalid[] =
    "{\"metadata\":{\"name\":\"n.configmaps.c\"},\"status\":{\"state\":\"Refused\",\"message\":"
    "\"the Delivery lacks a valid spec.resource, or its object a namespace or name\"}}";
static const char valid[] =
    "{\"metadata\":{\"name\":\"n.configmaps.c\"},\"spec\":{\"object\":{\"apiVersion\":\"v1\","
    "\"kind\":\"ConfigMap\",\"metadata\":{\"name\":\"c\",\"namespace\":\"n\"}}}}";

/* Advances the clock by TT_CPU_SLOW_MS and uses CPU time, so that every step is charged. */
static uint64_t tick(void *ctx)
{
    uint64_t *now_ms = ctx;
    for (uint64_t end_ns = tt_clock_thread_ns() + TICK_CPU_NS; tt_clock_thread_ns() < end_ns;) {
    }
    *now_ms += TT_CPU_SLOW_MS;
    return *now_ms * 1000000;
}

static void store_result(void *ctx, enum deliver_result result)
{
    *(enum deliver_result *)ctx = result;
}

static void namespace_waits_beyond_its_share(void **state)
{
    TT_AUTO(tt_registry) registry = NULL;
    TT_AUTO_BUF struct tt_buf live;
    uint64_t now_ms = 1000, reported = 0;
    const struct tt_clock clock = {.monotonic_ns = tick, .ctx = &now_ms};
    const struct deliver_config config = {.clock = &clock, .owner = "hub"};
    enum deliver_result result = DELIVER_DONE;
    (void)state;
    tt_buf_init(&live, 64);
    assert_int_equal(tt_registry_new(&registry, NULL), TT_OK);
    struct tt_kinds *kinds = tt_registry_get(registry);
    struct deliver_order order = {.config = &config,
                                  .kinds = kinds,
                                  .json = tt_str_c(invalid),
                                  .live = &live,
                                  .report_done = &reported,
                                  .cpu = tt_cpu_share_new(&clock, TT_CPU_ALWAYS_CONTENDED),
                                  .account = tt_cpu_account(TT_STR("n")),
                                  .done = store_result,
                                  .ctx = &result};
    tt_cpu_share_record(order.cpu, (struct tt_cpu_step){order.account, now_ms}, NEARLY_ALL_MS,
                        now_ms);
    assert_int_equal(tt_cpu_share_wait_ms(order.cpu, order.account, 0, now_ms), 0);

    deliver_run(&order);
    assert_int_equal(result, DELIVER_REJECTED);
    assert_true(tt_cpu_share_wait_ms(order.cpu, order.account, 0, now_ms) > 0);
    assert_int_equal(tt_cpu_share_wait_ms(order.cpu, tt_cpu_account(TT_STR("other")), 0, now_ms),
                     0);

    order.json = tt_str_c(valid);
    tt_buf_c(&live, "{}");
    deliver_run(&order);
    assert_int_equal(result, DELIVER_RETRY);
    assert_int_equal(tt_cpu_share_wait_ms(order.cpu, order.account, 0, now_ms + 60000), 0);
    tt_cpu_share_free(order.cpu);
    tt_kinds_unref(kinds);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(namespace_waits_beyond_its_share)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
