/* Tests DNS over TCP: pipelined queries, and clients that open many connections. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include "agent/network/dns/dns_stream.h"
#include "base/clock.h"

enum { UPSTREAMS_MAX = 8, READ_SIZE = 4096, WAIT_MS = 20000, PER_CLIENT_MAX = 64, HEADER = 12 };

/* A node's name server and its upstream for external names. The upstream echoes its input. */
struct harness {
    struct tt_loop *loop;
    struct services *services;
    struct dns_stream stream;
    struct sockaddr_in address, upstream_address;
    int listener;
    int upstreams[UPSTREAMS_MAX];
    size_t upstream_count;
};

static bool upstream(void *ctx, struct sockaddr_in *ret_address)
{
    const struct harness *harness = ctx;
    *ret_address = harness->upstream_address;
    return true;
}

static int set_up(void **state)
{
    struct harness *harness = TT_NEW(struct harness);
    const struct tt_loop_config config = {.name = "names", .mailbox_max = 8};
    const struct sockaddr_in any = {.sin_family = AF_INET, .sin_addr = {htonl(INADDR_LOOPBACK)}};
    socklen_t size = sizeof any;
    int length = sizeof any;
    harness->loop = tt_loop_new(&config, NULL);
    harness->services = services_new(NULL);
    harness->listener = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK, 0);
    assert_int_equal(bind(harness->listener, (const struct sockaddr *)&any, size), 0);
    assert_int_equal(listen(harness->listener, UPSTREAMS_MAX), 0);
    assert_int_equal(
        getsockname(harness->listener, (struct sockaddr *)&harness->upstream_address, &size), 0);
    harness->stream = (struct dns_stream){.services = harness->services,
                                          .throttle = throttle_new(NULL),
                                          .upstream = upstream,
                                          .ctx = harness};
    assert_int_equal(dns_stream_start(&harness->stream, harness->loop, &any, NULL), TT_OK);
    assert_int_equal(uv_tcp_getsockname(&harness->stream.listener,
                                        (struct sockaddr *)&harness->address, &length),
                     0);
    *state = harness;
    return 0;
}

/* Runs one iteration of the event loop and of the upstream server. */
static void run_once(struct harness *harness)
{
    (void)uv_run(tt_loop_uv(harness->loop), UV_RUN_NOWAIT);
    int fd = harness->upstream_count < UPSTREAMS_MAX ? accept(harness->listener, NULL, NULL) : -1;
    if (fd >= 0) {
        harness->upstreams[harness->upstream_count++] = fd;
    }
    for (size_t i = 0; i < harness->upstream_count; i++) {
        char bytes[READ_SIZE];
        ssize_t size = recv(harness->upstreams[i], bytes, sizeof bytes, MSG_DONTWAIT);
        if (size > 0) {
            assert_int_equal(send(harness->upstreams[i], bytes, (size_t)size, MSG_NOSIGNAL), size);
        }
    }
}

static int tear_down(void **state)
{
    struct harness *harness = *state;
    dns_stream_close(&harness->stream, NULL);
    tt_loop_free(harness->loop); /* waits until all handles are closed */
    for (size_t i = 0; i < harness->upstream_count; i++) {
        (void)close(harness->upstreams[i]);
    }
    (void)close(harness->listener);
    throttle_free(harness->stream.throttle);
    services_free(harness->services);
    tt_free(harness);
    return 0;
}

static int connect_from(const struct harness *harness, uint32_t address)
{
    const struct sockaddr_in own = {.sin_family = AF_INET, .sin_addr = {htonl(address)}};
    int fd = socket(AF_INET, SOCK_STREAM, 0);
    assert_int_equal(bind(fd, (const struct sockaddr *)&own, sizeof own), 0);
    assert_int_equal(
        connect(fd, (const struct sockaddr *)&harness->address, sizeof harness->address), 0);
    return fd;
}

/* Appends a length-prefixed A query for `name`. */
static void put_query(struct tt_buf *out, uint8_t id, const char *name)
{
    struct tt_str rest = tt_str_c(name), label;
    static const char head[] = {0, 0, 1, 0, 0, 1, 0, 0, 0, 0, 0, 0};
    static const char tail[] = {0, 0, 1, 0, 1};
    size_t size = sizeof head + rest.len + 1 + sizeof tail;
    tt_buf_char(out, 0);
    tt_buf_char(out, (char)size);
    size_t at = out->len;
    tt_buf_append(out, head, sizeof head);
    out->ptr[at + 1] = (char)id;
    while (rest.len > 0 && tt_str_cut(&rest, '.', &label)) {
        tt_buf_char(out, (char)label.len);
        tt_buf_str(out, label);
    }
    tt_buf_append(out, tail, sizeof tail);
}

static void pipelined_queries_get_responses_in_order(void **state)
{
    static const char *const names[] = {"web.shop.svc.cluster.local", "elsewhere.example",
                                        "db.shop.svc.cluster.local", "other.example",
                                        "third.example"};
    enum { COUNT = sizeof names / sizeof names[0] };
    struct harness *harness = *state;
    uint64_t end_ms = tt_clock_ms(tt_clock_real()) + WAIT_MS;
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, READ_SIZE);
    int fd = connect_from(harness, INADDR_LOOPBACK);
    for (uint8_t i = 0; i < COUNT; i++) {
        put_query(&text, (uint8_t)(i + 1), names[i]);
    }
    assert_int_equal(send(fd, text.ptr, text.len, 0), text.len);
    tt_buf_reset(&text);
    for (uint8_t id = 1; id <= COUNT; id++) {
        size_t size = SIZE_MAX;
        while (text.len < 2 || text.len < (size = (uint8_t)text.ptr[1]) + 2) {
            char bytes[READ_SIZE];
            run_once(harness);
            ssize_t more = recv(fd, bytes, sizeof bytes, MSG_DONTWAIT);
            assert_int_not_equal(more, 0);
            tt_buf_append(&text, bytes, more > 0 ? (size_t)more : 0);
            assert_true(tt_clock_ms(tt_clock_real()) < end_ms);
        }
        assert_true(size >= HEADER);
        assert_int_equal(text.ptr[3], id);
        tt_buf_consume(&text, size + 2);
    }
    (void)close(fd);
}

static void connections_are_limited_per_pod(void **state)
{
    struct harness *harness = *state;
    int fds[PER_CLIENT_MAX + 10];
    int other = connect_from(harness, INADDR_LOOPBACK + 1);
    for (size_t i = 0; i < sizeof fds / sizeof fds[0]; i++) {
        fds[i] = connect_from(harness, INADDR_LOOPBACK);
        while (harness->stream.connection_count <
               (i < PER_CLIENT_MAX ? i + 2 : PER_CLIENT_MAX + 1)) {
            run_once(harness);
        }
    }
    struct pollfd first = {.fd = fds[0], .events = POLLIN};
    while (poll(&first, 1, 0) == 0) { /* the oldest connection is closed */
        run_once(harness);
    }
    assert_true(harness->stream.connection_count <= PER_CLIENT_MAX + 1);
    struct pollfd other_poll = {.fd = other, .events = POLLIN};
    assert_int_equal(poll(&other_poll, 1, 0), 0); /* still open */
    for (size_t i = 0; i < sizeof fds / sizeof fds[0]; i++) {
        (void)close(fds[i]);
    }
    (void)close(other);
}

static bool is_readable(int fd)
{
    struct pollfd entry = {.fd = fd, .events = POLLIN};
    return poll(&entry, 1, 0) != 0;
}

static void run_until_readable(struct harness *harness, int fd)
{
    uint64_t end_ms = tt_clock_ms(tt_clock_real()) + WAIT_MS;
    while (!is_readable(fd)) {
        run_once(harness);
        assert_true(tt_clock_ms(tt_clock_real()) < end_ms);
    }
}

static int send_query_from(const struct harness *harness, uint32_t address)
{
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, READ_SIZE);
    put_query(&text, 1, "web.shop.svc.cluster.local");
    int fd = connect_from(harness, address);
    assert_int_equal(send(fd, text.ptr, text.len, 0), text.len);
    return fd;
}

static void connections_are_limited_per_namespace(void **state)
{
    struct harness *harness = *state;
    int fds[300];
    int other = connect_from(harness, INADDR_LOOPBACK);
    for (uint32_t i = 0; i < sizeof fds / sizeof fds[0]; i++) {
        throttle_add_pod(harness->stream.throttle, INADDR_LOOPBACK + 1 + i, TT_STR("noisy/pod"));
        fds[i] = send_query_from(harness, INADDR_LOOPBACK + 1 + i);
        run_until_readable(harness, fds[i]);
    }
    assert_true(harness->stream.connection_count <= 193);
    assert_false(is_readable(other)); /* still open */
    for (size_t i = 0; i < sizeof fds / sizeof fds[0]; i++) {
        (void)close(fds[i]);
    }
    (void)close(other);
}

static void query_waits_for_the_cpu_time_of_its_namespace(void **state)
{
    struct harness *harness = *state;
    struct throttle *throttle = harness->stream.throttle;
    char byte;
    throttle_add_pod(throttle, INADDR_LOOPBACK + 1, TT_STR("blocked/a"));
    throttle_add_pod(throttle, INADDR_LOOPBACK + 2, TT_STR("blocked/b"));
    throttle_add_pod(throttle, INADDR_LOOPBACK + 3, TT_STR("delayed/a"));
    uint64_t now_ms = tt_loop_now_ms(harness->loop);
    throttle_charge(throttle, INADDR_LOOPBACK + 1, WAIT_MS * 1000000ull, now_ms);
    throttle_charge(throttle, INADDR_LOOPBACK + 3, (THROTTLE_CPU_BURST_MS + 10) * 1000000ull,
                    now_ms);
    int blocked = send_query_from(harness, INADDR_LOOPBACK + 2);
    int delayed = send_query_from(harness, INADDR_LOOPBACK + 3);
    run_until_readable(harness, delayed);
    assert_int_equal(recv(delayed, &byte, 1, 0), 1);
    assert_false(is_readable(blocked));
    (void)close(blocked);
    (void)close(delayed);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(pipelined_queries_get_responses_in_order, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(connections_are_limited_per_pod, set_up, tear_down),
        cmocka_unit_test_setup_teardown(connections_are_limited_per_namespace, set_up, tear_down),
        cmocka_unit_test_setup_teardown(query_waits_for_the_cpu_time_of_its_namespace, set_up,
                                        tear_down),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
