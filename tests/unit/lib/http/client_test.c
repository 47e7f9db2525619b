/* Tests how HTTP client calls complete under each kind of connection failure. */
#include "lib/http/client_internal.h"
#include "tests/support/kept_port.h"
#include "tests/unit/lib/http/web_call.h"

static void each_of_many_calls_completes_once(void **state)
{
    (void)state;
    enum { CALLS = 300 }; /* exceeds the stream limit, so some calls queue */
    struct web web;
    web_open(&web, NULL);
    struct web_call *calls = test_calloc(CALLS, sizeof *calls);
    for (int i = 0; i < CALLS; i++) {
        web_start(&web, &calls[i], "POST", "/echo", TT_STR("x"));
    }
    for (int i = 0; i < CALLS; i++) {
        web_finish(&web, &calls[i]);
        assert_int_equal(calls[i].code, 0);
        assert_int_equal(calls[i].call.response.len, 1);
        tt_http_call_fini(&calls[i].call);
    }
    assert_int_equal(web.requests, CALLS);
    assert_int_equal(tt_http_client_active(web.client), 0);
    struct tt_http_server_stats stats;
    tt_http_server_get_stats(web.server, &stats);
    assert_int_equal(stats.connections_seen, 1);
    test_free(calls);
    web_down(&web);
}

static void deadline_ends_a_call(void **state)
{
    (void)state;
    struct web web;
    struct web_call wc;
    struct tt_err err;
    tt_err_init(&err);
    web_open(&web, NULL);
    memset(&wc, 0, sizeof wc);
    wc.call = (struct tt_http_call){.method = "GET",
                                    .path = TT_STR("/hold"),
                                    .timeout_ms = 150,
                                    .done = web_call_done,
                                    .ctx = &wc};
    uint64_t start_ms = tt_loop_now_ms(web.fixture.loop); /* the clock that deadlines use */
    fixture_must(tt_http_call_start(web.client, &wc.call, &err), &err);
    web_finish(&web, &wc);
    assert_int_equal(wc.code, TT_ETIMEOUT);
    assert_in_range(tt_loop_now_ms(web.fixture.loop) - start_ms, 150, 20000);
    web_close(&web, &wc);
}

static struct tt_http_client *other_client(struct web *web, struct tt_tls_context *tls,
                                           uint16_t port, const char *server_name)
{
    struct tt_err err;
    tt_err_init(&err);
    struct tt_http_client *client = NULL;
    struct tt_http_client_config config = {.loop = web->fixture.loop,
                                           .tls = tls,
                                           .host = "127.0.0.1",
                                           .port = port,
                                           .server_name = server_name};
    fixture_must(tt_http_client_new(&config, &client, &err), &err);
    return client;
}

static void unreachable_server_is_unavailable(void **state)
{
    (void)state;
    struct web web;
    struct web_call wc;
    uint16_t dead;
    int keeper = kept_port(&dead);
    web_up(&web, NULL);
    web.client = other_client(&web, web.h2_tls, dead, NULL);
    web_exchange(&web, &wc, "GET", "/echo", TT_STR_NONE);
    assert_int_equal(wc.code, TT_EUNAVAILABLE);
    assert_int_equal(web.requests, 0);
    web_close(&web, &wc);
    assert_int_equal(close(keeper), 0);
}

static void wrong_server_is_rejected(void **state)
{
    (void)state;
    struct web web;
    struct web_call wc;
    web_up(&web, NULL);
    web.client = other_client(&web, web.h2_tls, tt_http_server_port(web.server),
                              "spiffe://test/server/another");
    web_exchange(&web, &wc, "GET", "/echo", TT_STR_NONE);
    assert_int_equal(wc.code, TT_ETLS);
    assert_int_equal(web.requests, 0);
    web_close(&web, &wc);
}

static void server_without_h2_is_rejected(void **state)
{
    (void)state;
    struct web web;
    struct web_call wc;
    web_up(&web, NULL);
    web.client = other_client(&web, web.h1_tls, tt_http_server_port(web.server), NULL);
    web_exchange(&web, &wc, "GET", "/echo", TT_STR_NONE);
    assert_int_equal(wc.code, TT_EUNAVAILABLE);
    assert_int_equal(web.requests, 0);
    web_close(&web, &wc);
}

static void oversized_response_fails_the_call(void **state)
{
    (void)state;
    struct web web;
    struct web_call wc;
    struct tt_err err;
    tt_err_init(&err);
    web_open(&web, NULL);
    memset(&wc, 0, sizeof wc);
    wc.call = (struct tt_http_call){.method = "GET",
                                    .path = TT_STR("/big"),
                                    .response_size_max = 1000,
                                    .done = web_call_done,
                                    .ctx = &wc};
    fixture_must(tt_http_call_start(web.client, &wc.call, &err), &err);
    web_finish(&web, &wc);
    assert_int_equal(wc.code, TT_ETOOLARGE);
    tt_http_call_fini(&wc.call);
    web_start(&web, &wc, "GET", "/big", TT_STR_NONE); /* the connection is still usable */
    web_finish(&web, &wc);
    assert_int_equal(wc.code, 0);
    web_close(&web, &wc);
}

static void cancel_in_data(struct tt_http_call *call, struct tt_str bytes)
{
    ((struct web_call *)call->ctx)->received += bytes.len;
    tt_http_call_cancel(call);
}

static void cancel_inside_data_stops_it(void **state)
{
    (void)state;
    struct web web;
    struct web_call wc;
    web_open(&web, NULL);
    web_start(&web, &wc, "GET", "/big", TT_STR_NONE);
    wc.call.data = cancel_in_data;
    web_finish(&web, &wc);
    assert_int_equal(wc.code, TT_ECANCELED);
    assert_true(wc.received > 0 && wc.received < web.big_size);
    web_close(&web, &wc);
}

static void count_data(struct tt_http_call *call, struct tt_str bytes)
{
    ((struct web_call *)call->ctx)->received += bytes.len;
}

static bool has_a_window(void *ctx)
{
    return ((struct web_call *)ctx)->received == HTTP_CLIENT_STREAM_WINDOW;
}

static void a_paused_call_gets_a_window_and_stops_no_other(void **state)
{
    (void)state;
    struct web web;
    struct web_call wc;
    struct web_call other;
    web_open(&web, NULL);
    web.big_size = 3 * HTTP_CLIENT_STREAM_WINDOW;
    web_start(&web, &wc, "GET", "/big", TT_STR_NONE);
    wc.call.data = count_data;
    tt_http_call_pause(&wc.call, true);
    assert_true(fixture_turn_until(&web.fixture, has_a_window, &wc));
    web_exchange(&web, &other, "POST", "/echo", TT_STR("x"));
    assert_int_equal(other.code, 0);
    tt_http_call_fini(&other.call);
    assert_int_equal(wc.done, 0);
    assert_int_equal(wc.received, HTTP_CLIENT_STREAM_WINDOW);
    tt_http_call_pause(&wc.call, false);
    web_finish(&web, &wc);
    assert_int_equal(wc.code, 0);
    assert_int_equal(wc.received, web.big_size + 1); /* see web.h */
    web_close(&web, &wc);
}

static bool client_is_closed(void *ctx)
{
    return ((struct web *)ctx)->client_closed;
}

static void close_cancels_active_and_queued_calls(void **state)
{
    (void)state;
    enum { CALLS = 120 }; /* 100 streams, 20 waiting */
    struct web web;
    struct web_call *calls = test_calloc(CALLS, sizeof *calls);
    web_open(&web, NULL);
    web.big_size = 1;
    for (int i = 0; i < CALLS; i++) {
        web_start(&web, &calls[i], "GET", i == 0 ? "/hold" : "/stream-not-there", TT_STR_NONE);
    }
    tt_http_client_close(web.client, web_client_closed, &web);
    assert_int_equal(calls[0].done, 0);
    for (int i = 0; i < CALLS; i++) {
        web_finish(&web, &calls[i]);
        assert_int_equal(calls[i].code, TT_ECANCELED);
        tt_http_call_fini(&calls[i].call);
    }
    test_free(calls);
    assert_true(fixture_turn_until(&web.fixture, client_is_closed, &web));
    web_down(&web);
}

/* Reports whether both sides have closed the connection. The client notices later than the
 * server. */
static bool no_connection(void *ctx)
{
    const struct web *web = ctx;
    struct tt_http_server_stats stats;
    tt_http_server_get_stats(web->server, &stats);
    return stats.connections_open == 0 && web->client->conn_count == 0;
}

static bool match_any_peer(void *ctx, const struct tt_peer_identity *peer)
{
    (void)ctx;
    (void)peer;
    return true;
}

static void next_call_opens_a_new_connection(void **state)
{
    (void)state;
    struct web web;
    struct web_call wc;
    web_open(&web, NULL);
    web_exchange(&web, &wc, "GET", "/echo", TT_STR_NONE);
    tt_http_call_fini(&wc.call);
    tt_http_server_cut(web.server, match_any_peer, NULL);
    assert_true(fixture_turn_until(&web.fixture, no_connection, &web));
    web_exchange(&web, &wc, "GET", "/echo", TT_STR_NONE);
    assert_int_equal(wc.code, 0);
    assert_int_equal(wc.call.status, 200);
    web_close(&web, &wc);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_of_many_calls_completes_once),
        cmocka_unit_test(deadline_ends_a_call),
        cmocka_unit_test(unreachable_server_is_unavailable),
        cmocka_unit_test(wrong_server_is_rejected),
        cmocka_unit_test(server_without_h2_is_rejected),
        cmocka_unit_test(oversized_response_fails_the_call),
        cmocka_unit_test(cancel_inside_data_stops_it),
        cmocka_unit_test(a_paused_call_gets_a_window_and_stops_no_other),
        cmocka_unit_test(close_cancels_active_and_queued_calls),
        cmocka_unit_test(next_call_opens_a_new_connection),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
