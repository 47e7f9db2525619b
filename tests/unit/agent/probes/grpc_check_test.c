/* Tests the gRPC health check against a server that sends scripted bytes. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>
#include <netinet/in.h>
#include <pthread.h>
#include <stdio.h>
#include <sys/socket.h>
#include <unistd.h>

#include "agent/probes/grpc_check.h"
#include "tests/support/kept_port.h"

#define SERVICE "shop"

/* HTTP/2 frames: settings, ":status: 200", the message {1: STATUS} and "grpc-status: 0". */
#define SETTINGS "\0\0\0\x04\0\0\0\0\0"
#define HEADERS  "\0\0\x01\x01\x04\0\0\0\x01\x88"
#define MESSAGE  "\0\0\x07\0\0\0\0\0\x01\0\0\0\0\x02\x08"
#define TRAILERS "\0\0\x0f\x01\x05\0\0\0\x01\0\x0bgrpc-status\x01"

struct test {
    struct tt_loop *loop;
    struct grpc_check check;
    int listener;
    uint16_t port;
    struct tt_str response; /* sent after the request; empty for no response */
    pthread_t thread;
    bool is_done;
    bool ok;
    char message[128];
};

static bool contains(const char *bytes, size_t size, const char *text)
{
    return tt_str_find_str(tt_str(bytes, size), tt_str_c(text)) >= 0;
}

static void *serve(void *ctx)
{
    struct test *test = ctx;
    char request[4096];
    size_t size = 0;
    ssize_t count = 0;
    int fd = accept(test->listener, NULL, NULL);
    assert_int_equal(write(fd, SETTINGS, sizeof SETTINGS - 1), sizeof SETTINGS - 1);
    bool has_responded = false;
    while ((count = read(fd, request + size, sizeof request - size)) > 0) {
        size += (size_t)count;
        if (!has_responded && test->response.len > 0 && contains(request, size, SERVICE)) {
            has_responded = true;
            assert_int_equal(write(fd, test->response.ptr, test->response.len), test->response.len);
        }
    }
    (void)close(fd);
    return NULL;
}

static void listen_here(struct test *test)
{
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t size = sizeof address;
    test->listener = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    assert_int_equal(bind(test->listener, (struct sockaddr *)&address, size), 0);
    assert_int_equal(getsockname(test->listener, (struct sockaddr *)&address, &size), 0);
    assert_int_equal(listen(test->listener, 1), 0);
    test->port = ntohs(address.sin_port);
}

static void checked(struct grpc_check *check, bool ok, const char *message)
{
    struct test *test = check->ctx;
    test->is_done = true;
    test->ok = ok;
    (void)snprintf(test->message, sizeof test->message, "%s", message);
    tt_loop_stop(test->loop);
}

static void on_start(void *ctx)
{
    struct test *test = ctx;
    test->check = (struct grpc_check){.host = "127.0.0.1",
                                      .port = test->port,
                                      .service = SERVICE,
                                      .timeout_ms = test->response.len > 0 ? 20000 : 100,
                                      .done = checked,
                                      .ctx = test};
    assert_int_equal(grpc_check_start(&test->check, test->loop, NULL), TT_OK);
    assert_false(test->is_done);
}

static void run(struct test *test)
{
    const struct tt_loop_config config = {
        .name = "test", .mailbox_max = 8, .on_start = on_start, .ctx = test};
    test->loop = tt_loop_new(&config, NULL);
    assert_non_null(test->loop);
    tt_loop_run_here(test->loop);
    tt_loop_free(test->loop);
    assert_true(test->is_done);
}

static void run_with_server(struct test *test)
{
    listen_here(test);
    assert_int_equal(pthread_create(&test->thread, NULL, serve, test), 0);
    run(test);
    assert_int_equal(pthread_join(test->thread, NULL), 0);
    (void)close(test->listener);
}

static void serving_status_passes(void **state)
{
    (void)state;
    struct test test = {.response = TT_STR(HEADERS MESSAGE "\x01" TRAILERS "0")};
    run_with_server(&test);
    assert_string_equal(test.message, test.ok ? test.message : "");
    assert_true(test.ok);
}

static void not_serving_status_fails(void **state)
{
    (void)state;
    struct test test = {.response = TT_STR(HEADERS MESSAGE "\x02" TRAILERS "0")};
    run_with_server(&test);
    assert_false(test.ok);
    assert_string_equal(test.message, "service unhealthy (responded with status 2)");
}

static void unknown_service_timeout_and_closed_port_fail(void **state)
{
    (void)state;
    struct test unknown = {.response = TT_STR(HEADERS TRAILERS "5")};
    struct test unresponsive = {.response = TT_STR_NONE};
    struct test closed = {.response = TT_STR(HEADERS)};
    run_with_server(&unknown);
    assert_false(unknown.ok);
    run_with_server(&unresponsive);
    assert_false(unresponsive.ok);
    int keeper = kept_port(&closed.port);
    run(&closed);
    (void)close(keeper);
    assert_false(closed.ok);
}

static void a_flood_of_ignored_frames_fails(void **state)
{
    TT_AUTO_BUF struct tt_buf response;
    (void)state;
    tt_buf_init(&response, 32 << 10);
    while (response.len < 17 << 10) {
        tt_buf_str(&response, TT_STR("\0\0\0\xf0\0\0\0\0\0")); /* an unknown frame type */
    }
    tt_buf_str(&response, TT_STR(HEADERS MESSAGE "\x01" TRAILERS "0"));
    struct test test = {.response = tt_buf_view(&response)};
    run_with_server(&test);
    assert_false(test.ok);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_flood_of_ignored_frames_fails),
        cmocka_unit_test(serving_status_passes),
        cmocka_unit_test(not_serving_status_fails),
        cmocka_unit_test(unknown_service_timeout_and_closed_port_fail),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
