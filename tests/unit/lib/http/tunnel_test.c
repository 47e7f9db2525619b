/* Tests upgraded connections, with the tunnel client and with raw bytes. */
#include "lib/http/tunnel.h"

#include "lib/http/server_internal.h"
#include "lib/tls/stream_internal.h"
#include "tests/unit/lib/http/raw.h"

/* A tunnel client and the events that it received. */
struct end {
    struct tt_http_tunnel *tunnel; /* NULL once closed */
    struct tt_buf in;
    const char *expected;
    char protocol[64];
    bool opened, closed;
    struct tt_err err; /* code 0 after a clean close */
};

static void end_opened(void *ctx, const struct tt_http_header *headers, size_t header_count)
{
    struct end *end = ctx;
    end->opened = true;
    for (size_t i = 0; i < header_count; i++) {
        (void)snprintf(end->protocol, sizeof end->protocol, "%.*s", TT_STR_ARG(headers[i].value));
    }
}

static void end_data(void *ctx, struct tt_str bytes)
{
    tt_buf_str(&((struct end *)ctx)->in, bytes);
}

static void end_writable(void *ctx)
{
    (void)ctx;
}

static void end_closed(void *ctx, const struct tt_err *err)
{
    struct end *end = ctx;
    end->closed = true;
    end->tunnel = NULL;
    if (err) {
        end->err = *err;
    }
}

static bool is_opened(void *ctx)
{
    return ((struct end *)ctx)->opened || ((struct end *)ctx)->closed;
}

static bool is_closed(void *ctx)
{
    return ((struct end *)ctx)->closed;
}

static bool has_expected(void *ctx)
{
    const struct end *end = ctx;
    return tt_str_find_str(tt_buf_view(&end->in), tt_str_c(end->expected)) >= 0;
}

/* ---- the server: /up echoes until "bye"; /no rejects the upgrade ---- */

static void echo(void *ctx, struct tt_http_exchange *ex, struct tt_str bytes)
{
    (void)ctx;
    struct tt_http_part part = {.bytes = bytes};
    assert_int_equal(tt_http_stream_write(ex, &part, 1), TT_OK);
    if (tt_str_ends(bytes, TT_STR("bye"))) {
        tt_http_stream_end(ex);
    }
}

static bool route(struct web *web, struct tt_http_exchange *ex)
{
    const struct tt_http_request *request = tt_http_request(ex);
    if (request->upgrade.len == 0 || tt_str_eq_c(request->path, "/no")) {
        tt_http_respond_text(ex, 400, "text/plain", TT_STR("not like this\n"));
        return true;
    }
    const struct tt_http_header header =
        request->handshake ? request->handshake->header : (struct tt_http_header){0};
    const struct tt_http_upgrade upgrade = {&header, request->handshake ? 1 : 0, echo, NULL};
    (void)web;
    tt_http_upgrade(ex, &upgrade);
    return true;
}

static void begin(struct web *web, struct end *end, const char *path)
{
    static const struct tt_http_repeated handshake = {
        {{"x-stream-protocol-version", 25}, {"v4", 2}}, NULL};
    struct tt_err err;
    tt_err_init(&err);
    memset(end, 0, sizeof *end);
    tt_buf_init(&end->in, 8 << 20);
    const struct tt_http_tunnel_config config = {
        .loop = web->fixture.loop,
        .tls = web->h2_tls, /* the tunnel still negotiates HTTP/1.1 */
        .host = "127.0.0.1",
        .port = tt_http_server_port(web->server),
        .method = "POST",
        .path = tt_str_c(path),
        .upgrade = TT_STR("SPDY/3.1"),
        .handshake = &handshake,
        .events = {end_opened, end_data, end_writable, end_closed},
        .ctx = end};
    fixture_must(tt_http_tunnel_open(&config, &end->tunnel, &err), &err);
    assert_true(fixture_turn_until(&web->fixture, is_opened, end));
}

static void finish(struct web *web, struct end *end)
{
    assert_true(fixture_turn_until(&web->fixture, is_closed, end));
    tt_buf_fini(&end->in);
    web_down(web);
}

static void bytes_flow_both_ways_until_server_closes(void **state)
{
    (void)state;
    struct web web;
    struct end end;
    web_up(&web, NULL);
    web.route = route;
    begin(&web, &end, "/up");
    assert_string_equal(end.protocol, "v4");
    assert_int_equal(tt_http_tunnel_write(end.tunnel, TT_STR("one")), TT_OK);
    end.expected = "one";
    assert_true(fixture_turn_until(&web.fixture, has_expected, &end));
    assert_int_equal(tt_http_tunnel_write(end.tunnel, TT_STR("bye")), TT_OK);
    assert_true(fixture_turn_until(&web.fixture, is_closed, &end));
    assert_int_equal(end.err.code, TT_OK);
    assert_true(tt_str_eq_c(tt_buf_view(&end.in), "onebye"));
    finish(&web, &end);
}

static void rejected_upgrade_keeps_code_and_message(void **state)
{
    (void)state;
    struct web web;
    struct end end;
    web_up(&web, NULL);
    web.route = route;
    begin(&web, &end, "/no");
    assert_false(end.opened);
    assert_int_equal(end.err.code, TT_EBADREQUEST);
    assert_string_equal(tt_err_cause(&end.err), "not like this");
    finish(&web, &end);
}

static void server_is_notified_of_client_close(void **state)
{
    (void)state;
    struct web web;
    struct end end;
    web_up(&web, NULL);
    web.route = route;
    begin(&web, &end, "/up");
    tt_http_tunnel_close(end.tunnel);
    tt_http_tunnel_close(end.tunnel);
    assert_true(fixture_turn_until(&web.fixture, is_closed, &end));
    assert_int_equal(end.err.code, TT_OK);
    finish(&web, &end);
    assert_int_equal(web.cancelled, 1);
}

static void early_data_after_request_is_not_lost(void **state)
{
    (void)state;
    struct web web;
    struct raw raw;
    web_up(&web, NULL);
    web.route = route;
    raw_connect(&web, &raw, web.h1_tls);
    raw_text(&raw, "GET /up HTTP/1.1\r\nHost: a\r\nConnection: Upgrade\r\nUpgrade: x\r\n\r\nearly");
    assert_true(raw_wait(&web, &raw, "early", 1));
    assert_true(
        tt_str_starts(tt_buf_view(&raw.in), TT_STR("HTTP/1.1 101 Switching Protocols\r\n")));
    assert_true(tt_str_find_str(tt_buf_view(&raw.in), TT_STR("chunked")) < 0);
    raw_text(&raw, " late");
    assert_true(raw_wait(&web, &raw, "\r\n\r\nearly late", 1));
    raw_end(&web, &raw);
    web_down(&web);
}

static void an_upgrade_without_connection_is_a_plain_request(void **state)
{
    (void)state;
    struct web web;
    struct raw raw;
    web_up(&web, NULL);
    web.route = route;
    raw_connect(&web, &raw, web.h1_tls);
    raw_text(&raw, "GET /up HTTP/1.1\r\nHost: a\r\nUpgrade: x\r\n\r\n");
    assert_true(raw_wait(&web, &raw, "HTTP/1.1 400 Bad Request", 1));
    raw_end(&web, &raw);
    web_down(&web);
}

/* Opens a session whose client does not read, and writes until the server's queues are full. */
static struct tt_http_exchange *begin_unread(struct web *web, struct end *end)
{
    static const char zeros[64 << 10];
    const struct tt_http_part part = {.bytes = tt_str(zeros, sizeof zeros)};
    web_up(web, NULL);
    web->route = route;
    begin(web, end, "/up");
    tt_http_tunnel_pause(end->tunnel, true);
    struct http_conn *conn = TT_CONTAINER_OF(web->server->conns.next, struct http_conn, link);
    struct tt_http_exchange *ex =
        TT_CONTAINER_OF(conn->exchanges.next, struct tt_http_exchange, link);
    while (tt_http_stream_write(ex, &part, 1) == TT_OK) {
        http_conn_flush(conn);
    }
    return ex;
}

static void unread_session_expires(void **state)
{
    (void)state;
    struct web web;
    struct end end;
    struct tt_http_exchange *ex = begin_unread(&web, &end);
    struct http_conn *conn = ex->conn;
    tt_http_stream_end(ex);
    http_conn_sweep(conn, ex->progress_ms + TT_TLS_UNREAD_MS_MAX);
    assert_false(conn->is_aborting);
    http_conn_sweep(conn, ex->progress_ms + TT_TLS_UNREAD_MS_MAX + 1);
    assert_true(conn->is_aborting);
    tt_http_tunnel_abort(end.tunnel);
    finish(&web, &end);
}

/* Reports whether the server has no connection. Otherwise advances its stream to the deadline. */
static bool expire_stream(void *ctx)
{
    struct tt_http_server *server = ctx;
    if (server->conn_count > 0) {
        TT_CONTAINER_OF(server->conns.next, struct http_conn, link)->stream->lingered_ms =
            TT_TLS_UNREAD_MS_MAX;
    }
    return server->conn_count == 0;
}

static void unread_closing_socket_expires(void **state)
{
    (void)state;
    struct web web;
    struct end end;
    struct http_conn *conn = begin_unread(&web, &end)->conn;
    conn->is_closing = true;
    tt_tls_stream_set_eof_timeout(conn->stream, UINT32_MAX);
    tt_tls_stream_close(conn->stream);
    assert_true(fixture_turn_until(&web.fixture, expire_stream, web.server));
    if (end.tunnel != NULL) {
        tt_http_tunnel_abort(end.tunnel);
    }
    finish(&web, &end);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(bytes_flow_both_ways_until_server_closes),
        cmocka_unit_test(rejected_upgrade_keeps_code_and_message),
        cmocka_unit_test(server_is_notified_of_client_close),
        cmocka_unit_test(unread_session_expires),
        cmocka_unit_test(unread_closing_socket_expires),
        cmocka_unit_test(early_data_after_request_is_not_lost),
        cmocka_unit_test(an_upgrade_without_connection_is_a_plain_request),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
