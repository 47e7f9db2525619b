/* Tests the CPU share of HTTPS probes on a virtual clock. The server responds in plaintext, so a
 * probe fails as soon as it processes the response. */
#include "agent/probes/probe.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <unistd.h>

#include <cmocka.h>

enum { GREEDY = 1, OTHER = 3, START_MS = 100000, TIMEOUT_MS = 500000 };

struct world {
    struct tt_loop *loop;
    struct tt_clock clock;
    uint64_t now_ms;
    bool is_slow; /* each reading of the clock takes as long as a step that is charged */
    struct tt_cpu_share *cpu;
    int listener, connection;
    struct probe probe;
    bool is_done;
};

static uint64_t read_clock(void *ctx)
{
    struct world *world = ctx;
    if (world->is_slow) {
        uint64_t end_ns = tt_clock_thread_ns() + (uint64_t)TT_CPU_SLOW_MS * 1000000;
        while (tt_clock_thread_ns() < end_ns) {
        }
        world->now_ms += TT_CPU_SLOW_MS;
    }
    return world->now_ms * 1000000;
}

/* Empties the bucket of GREEDY, so that it must wait for `wait_ms`. */
static void drain(struct world *world, uint64_t wait_ms)
{
    const struct tt_cpu_step step = {GREEDY, world->now_ms + wait_ms};
    tt_cpu_share_record(world->cpu, step, TT_CPU_BURST_MS, step.began_ms + TT_CPU_BURST_MS);
    assert_int_equal(tt_cpu_share_wait_ms(world->cpu, GREEDY, 0, world->now_ms), wait_ms);
}

static int setup(void **state)
{
    struct world *world = *state = TT_NEW(struct world);
    world->loop = tt_loop_new(&(struct tt_loop_config){.name = "test", .mailbox_max = 4}, NULL);
    world->clock = (struct tt_clock){read_clock, read_clock, world};
    world->now_ms = START_MS;
    world->cpu = tt_cpu_share_new(&world->clock, TT_CPU_ALWAYS_CONTENDED);
    return 0;
}

static int teardown(void **state)
{
    struct world *world = *state;
    tt_loop_free(world->loop);
    tt_cpu_share_free(world->cpu);
    tt_free(world);
    return 0;
}

static void on_done(struct probe *probe, bool ok, const char *message)
{
    struct world *world = probe->ctx;
    (void)message;
    assert_false(ok);
    assert_int_equal(close(world->connection) | close(world->listener), 0);
    world->is_done = true;
}

static void turn(struct world *world)
{
    uv_sleep(2);
    (void)uv_run(tt_loop_uv(world->loop), UV_RUN_NOWAIT);
}

/* Starts a probe, and runs the loop until the probe has ended or paused. */
static void start(struct world *world, uint64_t account)
{
    static const char response[] = "HTTP/1.1 200 OK\r\n\r\n";
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr = {htonl(INADDR_LOOPBACK)}};
    socklen_t size = sizeof address;
    world->listener = socket(AF_INET, SOCK_STREAM, 0);
    assert_int_equal(bind(world->listener, (struct sockaddr *)&address, size), 0);
    assert_int_equal(listen(world->listener, 1), 0);
    assert_int_equal(getsockname(world->listener, (struct sockaddr *)&address, &size), 0);
    world->is_done = false;
    world->probe = (struct probe){.host = "127.0.0.1",
                                  .port = ntohs(address.sin_port),
                                  .request = "GET",
                                  .request_size = 3,
                                  .is_tls = true,
                                  .timeout_ms = TIMEOUT_MS,
                                  .cpu = world->cpu,
                                  .account = account,
                                  .done = on_done,
                                  .ctx = world};
    probe_start(&world->probe, world->loop);
    world->connection = accept(world->listener, NULL, NULL);
    assert_int_equal(write(world->connection, response, sizeof response), sizeof response);
    while (!world->is_done && world->probe.unread_size == 0) {
        turn(world);
    }
}

static void finish(struct world *world, const char *message)
{
    while (!world->is_done) {
        turn(world);
    }
    assert_non_null(strstr(world->probe.message, message));
}

static void handshake_is_charged(void **state)
{
    struct world *world = *state;
    drain(world, 0);
    world->is_slow = true;
    start(world, GREEDY);
    finish(world, "TLS handshake failed");
    assert_true(tt_cpu_share_wait_ms(world->cpu, GREEDY, 0, START_MS) > 0);
}

static void handshake_pauses_beyond_the_share(void **state)
{
    struct world *world = *state;
    drain(world, 1);
    start(world, OTHER);
    finish(world, "TLS handshake failed");

    start(world, GREEDY);
    for (int i = 0; i < 5; i++) {
        assert_false(world->probe.is_ending);
        turn(world);
    }
    world->now_ms++;
    finish(world, "TLS handshake failed");
}

static void paused_probe_can_be_canceled(void **state)
{
    struct world *world = *state;
    drain(world, TIMEOUT_MS);
    start(world, GREEDY);
    probe_cancel(&world->probe);
    finish(world, "canceled");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(handshake_is_charged, setup, teardown),
        cmocka_unit_test_setup_teardown(handshake_pauses_beyond_the_share, setup, teardown),
        cmocka_unit_test_setup_teardown(paused_probe_can_be_canceled, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
