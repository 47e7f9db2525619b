/* Tests httpGet and sleep lifecycle hooks against a server on the same loop. Exec hooks are tested
 * with the sync loop. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "agent/probes/hook.h"
#include "base/clock.h"

#define HTTP_ACTION  "\"httpGet\":{\"path\":\"/bye?a=b\",\"port\":\"web\"}"
#define SLEEP_ACTION "\"sleep\":{\"seconds\":600}"
#define UNKNOWN      "HTTP/1.1 404 Not Found\r\ncontent-length: 0\r\n\r\n"

struct world {
    struct tt_loop *loop;
    uv_tcp_t server;
    uv_tcp_t client; /* accepted connection */
    uv_write_t write;
    const char *reply;  /* NULL for no response */
    char received[512]; /* NUL-terminated */
    size_t size;        /* bytes received */
    struct pod *pod;
    struct hook hook;
    int code; /* result of the hook */
};

static void on_alloc(uv_handle_t *handle, size_t suggested, uv_buf_t *buf)
{
    struct world *world = handle->data;
    (void)suggested;
    *buf = uv_buf_init(world->received + world->size,
                       (unsigned)(sizeof world->received - 1 - world->size));
}

static void on_read(uv_stream_t *client, ssize_t size, const uv_buf_t *buf)
{
    struct world *world = client->data;
    (void)buf;
    if (size <= 0) {
        uv_read_stop(client);
        return;
    }
    world->size += (size_t)size;
    if (world->reply != NULL && strstr(world->received, "\r\n\r\n") != NULL) {
        uv_buf_t reply =
            uv_buf_init((char *)(uintptr_t)world->reply, (unsigned)strlen(world->reply));
        assert_int_equal(uv_write(&world->write, client, &reply, 1, NULL), 0);
    }
}

static void on_connection(uv_stream_t *server, int status)
{
    struct world *world = server->data;
    assert_int_equal(status, 0);
    assert_int_equal(uv_tcp_init(server->loop, &world->client), 0);
    world->client.data = world;
    assert_int_equal(uv_accept(server, (uv_stream_t *)&world->client), 0);
    assert_int_equal(uv_read_start((uv_stream_t *)&world->client, on_alloc, on_read), 0);
}

static void on_done(struct hook *hook, const struct tt_err *err)
{
    struct world *world = hook->ctx;
    world->code = err != NULL ? err->code : TT_OK;
    uv_close((uv_handle_t *)&world->server, NULL);
    if (world->client.data != NULL) {
        uv_close((uv_handle_t *)&world->client, NULL);
    }
    tt_loop_stop(world->loop);
}

static void setup(struct world *world, const char *action)
{
    struct sockaddr_in address;
    int size = sizeof address;
    char json[512];
    const struct tt_loop_config config = {.name = "test", .mailbox_max = 4};
    world->loop = tt_loop_new(&config, NULL);
    assert_non_null(world->loop);
    assert_int_equal(uv_ip4_addr("127.0.0.1", 0, &address), 0);
    assert_int_equal(uv_tcp_init(tt_loop_uv(world->loop), &world->server), 0);
    world->server.data = world;
    assert_int_equal(uv_tcp_bind(&world->server, (struct sockaddr *)&address, 0), 0);
    assert_int_equal(uv_listen((uv_stream_t *)&world->server, 1, on_connection), 0);
    assert_int_equal(uv_tcp_getsockname(&world->server, (struct sockaddr *)&address, &size), 0);
    int length =
        snprintf(json, sizeof json,
                 "{\"metadata\":{\"name\":\"p\",\"namespace\":\"d\",\"uid\":\"u\"},\"spec\":{"
                 "\"containers\":[{\"name\":\"c\",\"image\":\"i\",\"ports\":[{\"name\":\"web\","
                 "\"containerPort\":%u}],\"lifecycle\":{\"preStop\":{%s}}}]}}",
                 ntohs(address.sin_port), action);
    assert_int_equal(pod_new(tt_str(json, (size_t)length), &world->pod, NULL), TT_OK);
    world->hook = (struct hook){.loop = world->loop,
                                .subject = {.pod = world->pod, .pod_ip = "127.0.0.1"},
                                .action = hook_find(world->pod, 0, "preStop"),
                                .timeout_ms = 60000,
                                .done = on_done,
                                .ctx = world};
    assert_non_null(world->hook.action);
    assert_null(hook_find(world->pod, 0, "postStart"));
}

static void run(struct world *world)
{
    tt_loop_run_here(world->loop);
    tt_loop_free(world->loop);
    pod_unref(world->pod);
}

static void any_http_response_is_success(void **state)
{
    struct world world = {.code = 1, .reply = UNKNOWN};
    (void)state;
    setup(&world, HTTP_ACTION);
    assert_int_equal(hook_start(&world.hook, NULL), TT_OK);
    run(&world);
    assert_int_equal(world.code, TT_OK);
    assert_memory_equal(world.received, "GET /bye?a=b HTTP/1.1\r\n", 23);
    assert_non_null(strstr(world.received, "\r\nUser-Agent: tutti-probe\r\n"));
}

static void custom_user_agent_replaces_the_default(void **state)
{
    struct world world = {.code = 1, .reply = UNKNOWN};
    (void)state;
    setup(&world, "\"httpGet\":{\"port\":\"web\",\"httpHeaders\":[{\"name\":\"user-agent\","
                  "\"value\":\"mine\"}]}");
    assert_int_equal(hook_start(&world.hook, NULL), TT_OK);
    run(&world);
    assert_non_null(strstr(world.received, "\r\nuser-agent: mine\r\n"));
    assert_null(strstr(world.received, "tutti-probe"));
}

static void path_cannot_end_the_request_line(void **state)
{
    static const char line[] = "GET /a%20b%0D%0AFLUSHALL%0A?c=%2F HTTP/1.1\r\n";
    struct world world = {.code = 1, .reply = UNKNOWN};
    (void)state;
    setup(&world, "\"httpGet\":{\"path\":\"a b\\r\\nFLUSHALL\\n?c=%2F\",\"port\":\"web\"}");
    assert_int_equal(hook_start(&world.hook, NULL), TT_OK);
    run(&world);
    assert_memory_equal(world.received, line, sizeof line - 1);
}

static void http_hook_without_response_fails(void **state)
{
    struct world world = {.code = 1};
    (void)state;
    setup(&world, HTTP_ACTION);
    world.hook.timeout_ms = 50;
    assert_int_equal(hook_start(&world.hook, NULL), TT_OK);
    run(&world);
    assert_int_equal(world.code, TT_EUNAVAILABLE);
}

static void sleep_is_capped_by_timeout(void **state)
{
    struct world world = {.code = 1};
    uint64_t began_ms = tt_clock_ms(tt_clock_real());
    (void)state;
    setup(&world, SLEEP_ACTION);
    assert_int_equal(hook_sleep_ms(world.hook.action), 600000);
    world.hook.timeout_ms = 50;
    assert_int_equal(hook_start(&world.hook, NULL), TT_OK);
    run(&world);
    assert_int_equal(world.code, TT_OK);
    assert_true(tt_clock_ms(tt_clock_real()) >= began_ms + 49);
}

static void canceled_hook_reports_cancellation(void **state)
{
    static const char *const actions[] = {HTTP_ACTION, SLEEP_ACTION};
    (void)state;
    for (size_t i = 0; i < 2; i++) {
        struct world world = {.code = 1};
        setup(&world, actions[i]);
        assert_int_equal(hook_start(&world.hook, NULL), TT_OK);
        hook_cancel(&world.hook);
        hook_cancel(&world.hook);
        run(&world);
        assert_int_equal(world.code, TT_ECANCELED);
    }
}

static void tcp_socket_hook_fails(void **state)
{
    struct world world = {.code = 1};
    (void)state;
    setup(&world, "\"tcpSocket\":{\"port\":\"web\"}");
    assert_int_equal(hook_start(&world.hook, NULL), TT_OK);
    run(&world);
    assert_int_equal(world.code, TT_EBADREQUEST);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(any_http_response_is_success),
        cmocka_unit_test(custom_user_agent_replaces_the_default),
        cmocka_unit_test(path_cannot_end_the_request_line),
        cmocka_unit_test(http_hook_without_response_fails),
        cmocka_unit_test(sleep_is_capped_by_timeout),
        cmocka_unit_test(canceled_hook_reports_cancellation),
        cmocka_unit_test(tcp_socket_hook_fails),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
