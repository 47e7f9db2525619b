/* Tests that only the calls of an account beyond its CPU share wait, on a virtual clock. */
#include "reconciler/terraform/throttle.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/mem.h"

enum { GREEDY = 1, OTHER = 3 };

struct call {
    struct tf_throttled throttled;
    struct scene *scene;
    unsigned order; /* 0: not started */
};
struct scene {
    struct tt_loop *loop;
    struct tt_clock clock;
    uint64_t now_ms;
    struct tt_cpu_share *cpu;
    struct tf_throttle throttle;
    struct call calls[3];
    unsigned started_count;
};

static uint64_t monotonic_ns(void *ctx)
{
    return ((const struct scene *)ctx)->now_ms * 1000000;
}

static void start(struct tf_throttled *throttled)
{
    struct call *call = TT_CONTAINER_OF(throttled, struct call, throttled);
    call->order = ++call->scene->started_count;
    if (call->order == 3) {
        tt_loop_stop(call->scene->loop);
    }
}

static void submit(struct scene *scene, size_t index, uint64_t account)
{
    struct call *call = &scene->calls[index];
    *call = (struct call){.throttled = {.account = account, .start = start}, .scene = scene};
    tt_list_init(&call->throttled.link);
    tf_throttle_submit(&scene->throttle, &scene->clock, &call->throttled);
}

static void on_start(void *ctx)
{
    struct scene *scene = ctx;
    const uint64_t cpu_ms = 2 * TT_CPU_BURST_MS;
    tf_throttle_open(&scene->throttle, scene->loop, scene->cpu);
    tt_cpu_share_record(scene->cpu, (struct tt_cpu_step){OTHER, 1}, 0, 1);
    scene->now_ms = 1 + cpu_ms;
    tt_cpu_share_record(scene->cpu, (struct tt_cpu_step){GREEDY, 1}, cpu_ms, scene->now_ms);
    submit(scene, 0, GREEDY);
    submit(scene, 1, OTHER);
    scene->now_ms += cpu_ms * TT_CPU_DIVISOR;
    submit(scene, 2, GREEDY);
}

static void on_stop(void *ctx)
{
    tf_throttle_close(&((struct scene *)ctx)->throttle);
}

static void other_accounts_overtake_and_waiting_calls_keep_their_order(void **state)
{
    struct scene scene = {.clock = {.monotonic_ns = monotonic_ns, .ctx = &scene}};
    const struct tt_loop_config config = {
        .name = "test", .mailbox_max = 8, .on_start = on_start, .on_stop = on_stop, .ctx = &scene};
    (void)state;
    scene.cpu = tt_cpu_share_new(&scene.clock, 10);
    scene.loop = tt_loop_new(&config, NULL);
    assert_non_null(scene.loop);
    tt_loop_run_here(scene.loop);
    tt_loop_free(scene.loop);
    tt_cpu_share_free(scene.cpu);
    assert_int_equal(scene.calls[1].order, 1);
    assert_int_equal(scene.calls[0].order, 2);
    assert_int_equal(scene.calls[2].order, 3);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(other_accounts_overtake_and_waiting_calls_keep_their_order)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
