/* Tests that an HTTP health probe buffers little of a response, and skips forbidden addresses. */
#include "reconciler/provider/probe.h"

#include <poll.h>

#include "tests/unit/lib/tls/fixture.h"

enum { TEXT_SIZE = 256 };

struct world {
    struct fixture tls;
    struct tt_web_client *web;
    const char *host, *networks;
    int listener, peer;
    bool is_ipv6, is_done;
    char why[TEXT_SIZE]; /* "" after a success */
};

static void done(void *ctx, int code, const char *why)
{
    struct world *world = ctx;
    (void)code;
    world->is_done = true;
    (void)snprintf(world->why, sizeof world->why, "%s", why != NULL ? why : "");
}

static bool is_done(void *ctx)
{
    return ((struct world *)ctx)->is_done;
}

static bool has_request(void *ctx)
{
    struct world *world = ctx;
    if (world->peer < 0) {
        world->peer = accept4(world->listener, NULL, NULL, SOCK_CLOEXEC);
    }
    return poll(&(struct pollfd){.fd = world->peer, .events = POLLIN}, 1, 0) > 0;
}

/* Probes a server that sends `head` and `count` times `line`, and never completes the response.
 * Returns the failure, or "". */
static const char *probe(struct world *world, const char *head, const char *line, size_t count)
{
    union {
        struct sockaddr_in v4;
        struct sockaddr_in6 v6;
    } address = {.v6 = {.sin6_family = AF_INET6, .sin6_addr = IN6ADDR_LOOPBACK_INIT}};
    if (!world->is_ipv6) {
        address.v4 =
            (struct sockaddr_in){.sin_family = AF_INET, .sin_addr = {htonl(INADDR_LOOPBACK)}};
    }
    socklen_t size = sizeof address;
    struct tt_probe *running;
    TT_AUTO_BUF struct tt_buf response;
    tt_buf_init(&response, 64 << 10);
    tt_buf_c(&response, head);
    for (size_t i = 0; i < count; i++) {
        tt_buf_c(&response, line);
    }
    world->listener = socket(address.v4.sin_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    assert_int_equal(bind(world->listener, (struct sockaddr *)&address, size), 0);
    assert_int_equal(listen(world->listener, 1), 0);
    assert_int_equal(getsockname(world->listener, (struct sockaddr *)&address, &size), 0);
    world->peer = -1;
    world->is_done = false;
    const struct tt_probe_request request = {.loop = world->tls.loop,
                                             .web = world->web,
                                             .host = tt_str_c(world->host),
                                             .networks = world->networks,
                                             .port = ntohs(address.v4.sin_port),
                                             .path = TT_STR("/"),
                                             .done = done,
                                             .ctx = world};
    assert_int_equal(tt_probe_start(&request, &running, NULL), TT_OK);
    assert_true(fixture_turn_until(&world->tls, has_request, world));
    assert_int_equal(send(world->peer, response.ptr, response.len, MSG_NOSIGNAL), response.len);
    assert_true(fixture_turn_until(&world->tls, is_done, world));
    (void)close(world->peer);
    (void)close(world->listener);
    return world->why;
}

static void status_decides_without_the_rest_of_a_large_response(void **state)
{
    struct world world = {.host = "127.0.0.1"};
    (void)state;
    fixture_up(&world.tls);
    world.web = tt_web_client_new(world.tls.loop, &(struct tt_web_limits){.calls_max = 1});
    assert_string_equal(probe(&world, "HTTP/1.1 200 OK\r\n\r\n", "x", 11 << 10), "");
    assert_string_equal(probe(&world, "HTTP/1.1 500 No\r\n\r\n", "x", 11 << 10),
                        "the server responded with status 500");
    assert_string_equal(probe(&world, "HTTP/1.1 200 OK\r\n", "a:b\r\n", 1100), "");
    tt_web_client_close(world.web);
    fixture_down(&world.tls);
}

/* libcurl resolves "localhost" to both ::1 and 127.0.0.1. */
static void one_allowed_address_is_enough(void **state)
{
    struct world world = {.host = "localhost", .networks = "::1/128", .is_ipv6 = true};
    const struct sockaddr_in6 loopback = {.sin6_family = AF_INET6,
                                          .sin6_addr = IN6ADDR_LOOPBACK_INIT};
    int fd = socket(AF_INET6, SOCK_STREAM | SOCK_CLOEXEC, 0);
    bool has_ipv6 = fd >= 0 && bind(fd, (const struct sockaddr *)&loopback, sizeof loopback) == 0;
    (void)state;
    (void)close(fd);
    if (!has_ipv6) {
        print_message("skipped: the loopback interface has no IPv6 address\n");
        skip();
    }
    fixture_up(&world.tls);
    world.web = tt_web_client_new(world.tls.loop, &(struct tt_web_limits){.calls_max = 1});
    assert_string_equal(probe(&world, "HTTP/1.1 204 No Content\r\n\r\n", "", 0), "");
    tt_web_client_close(world.web);
    fixture_down(&world.tls);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(one_allowed_address_is_enough),
        cmocka_unit_test(status_decides_without_the_rest_of_a_large_response)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
