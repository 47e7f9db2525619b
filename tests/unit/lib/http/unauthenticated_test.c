/* Tests that unauthenticated connections have tight limits and evict only each other, never
 * authenticated ones. */
#include "base/headroom.h"
#include "lib/http/retained.h"
#include "tests/unit/lib/http/raw.h"

/* The server of web.h plus a TLS context for clients without a certificate. */
struct harness {
    struct web web;
    struct tt_tls_context *anonymous;
};

static void harness_up(struct harness *harness, const struct tt_http_limits *limits)
{
    char paths[3][FIXTURE_PATH_SIZE];
    struct tt_err err;
    tt_err_init(&err);
    web_up(&harness->web, limits);
    struct tt_tls_config config = fixture_config(false, paths, &harness->web.fixture, "user");
    config.cert_path = NULL;
    config.key_path = NULL;
    config.alpn = "http/1.1";
    fixture_must(tt_tls_context_new(&config, &harness->anonymous, &err), &err);
}

static void harness_down(struct harness *harness)
{
    tt_tls_context_unref(harness->anonymous);
    web_down(&harness->web);
}

/* Sends `request` on a new connection and asserts that the response contains `status`. */
static void assert_status(struct harness *harness, struct tt_tls_context *tls,
                          struct tt_str request, const char *status)
{
    struct raw raw;
    raw_connect(&harness->web, &raw, tls);
    raw_send(&raw, request);
    assert_true(raw_wait(&harness->web, &raw, status, 1));
    raw_end(&harness->web, &raw);
}

static void unauthenticated_request_size_is_limited(void **state)
{
    (void)state;
    struct harness harness;
    struct tt_buf request;
    harness_up(&harness, NULL);
    struct tt_tls_context *authenticated = harness.web.h1_tls;
    tt_buf_init(&request, 1 << 20);
    tt_buf_c(&request, "POST /echo HTTP/1.1\r\nHost: a\r\nContent-Length: 30000\r\n\r\n");
    tt_buf_str(&request, tt_str(harness.web.big, 30000));
    assert_status(&harness, harness.anonymous, tt_buf_view(&request), "HTTP/1.1 413 ");
    assert_status(&harness, authenticated, tt_buf_view(&request), "HTTP/1.1 200 ");
    tt_buf_reset(&request);
    tt_buf_c(&request, "GET /echo HTTP/1.1\r\nHost: a\r\nX-Long: ");
    tt_buf_str(&request, tt_str(harness.web.big, 9000));
    tt_buf_c(&request, "\r\n\r\n");
    assert_status(&harness, harness.anonymous, tt_buf_view(&request), "HTTP/1.1 431 ");
    assert_status(&harness, authenticated, tt_buf_view(&request), "HTTP/1.1 200 ");
    tt_buf_fini(&request);
    harness_down(&harness);
}

enum { LIMIT = 4 };

static void new_connection_evicts_idle_unauthenticated_one(void **state)
{
    (void)state;
    struct harness harness;
    struct raw authenticated;
    struct raw anonymous[LIMIT];
    struct raw late;
    struct tt_http_limits limits = {.unauth_max = LIMIT, .connections_max = 1};
    harness_up(&harness, &limits);
    raw_connect(&harness.web, &authenticated, harness.web.h1_tls);
    for (int i = 0; i < LIMIT; i++) {
        raw_connect(&harness.web, &anonymous[i], harness.anonymous);
    }
    /* Marks it as recently active. */
    raw_text(&anonymous[0], "GET /echo HTTP/1.1\r\nHost: a\r\n\r\n");
    assert_true(raw_wait(&harness.web, &anonymous[0], " 200 OK", 1));
    raw_connect(&harness.web, &late, harness.anonymous);
    assert_true(fixture_turn_until(&harness.web.fixture, raw_is_closed, &anonymous[1]));
    raw_text(&authenticated, "GET /echo HTTP/1.1\r\nHost: a\r\n\r\n");
    assert_true(raw_wait(&harness.web, &authenticated, " 200 OK", 1));
    raw_text(&late, "GET /echo HTTP/1.1\r\nHost: a\r\n\r\n");
    assert_true(raw_wait(&harness.web, &late, " 200 OK", 1));
    assert_false(anonymous[0].closed);
    for (int i = 0; i < LIMIT; i++) {
        raw_end(&harness.web, &anonymous[i]);
    }
    raw_end(&harness.web, &authenticated);
    raw_end(&harness.web, &late);
    harness_down(&harness);
}

static bool route_with_token(struct web *web, struct tt_http_exchange *ex)
{
    (void)web;
    tt_http_authenticate(ex, TT_STR("spiffe://test/serviceaccount/default/x"));
    return false;
}

static void token_authenticates_the_connection(void **state)
{
    (void)state;
    struct harness harness;
    struct raw raw;
    struct raw anonymous[LIMIT + 1];
    struct tt_http_limits limits = {.unauth_max = LIMIT};
    harness_up(&harness, &limits);
    raw_connect(&harness.web, &raw, harness.anonymous);
    harness.web.route = route_with_token;
    raw_text(&raw, "POST /echo HTTP/1.1\r\nHost: a\r\nContent-Length: 2\r\n\r\nhi");
    assert_true(raw_wait(&harness.web, &raw, " 200 OK", 1));
    harness.web.route = NULL;
    for (int i = 0; i <= LIMIT; i++) {
        raw_connect(&harness.web, &anonymous[i], harness.anonymous);
    }
    raw_text(&raw, "POST /echo HTTP/1.1\r\nHost: a\r\nContent-Length: 30000\r\n\r\n");
    raw_send(&raw, tt_str(harness.web.big, 30000));
    assert_true(raw_wait(&harness.web, &raw, " 200 OK", 2));
    for (int i = 0; i <= LIMIT; i++) {
        raw_end(&harness.web, &anonymous[i]);
    }
    raw_end(&harness.web, &raw);
    harness_down(&harness);
}

static void authenticate_by_token(struct tt_http_exchange *ex)
{
    if (tt_str_eq_c(tt_http_request(ex)->authorization, "Bearer good")) {
        tt_http_authenticate(ex, TT_STR("spiffe://test/serviceaccount/default/x"));
    }
}

/* Terraform uploads its state hours later, on a new connection. */
static void token_lifts_limits_for_its_own_request(void **state)
{
    (void)state;
    static const char *const words[][2] = {{"good", "HTTP/1.1 200 "}, {"bad", "HTTP/1.1 413 "}};
    struct harness harness;
    harness_up(&harness, NULL);
    harness.web.announced = authenticate_by_token;
    for (size_t i = 0; i < 2; i++) {
        TT_AUTO_BUF struct tt_buf request;
        tt_buf_init(&request, 1 << 20);
        tt_buf_printf(&request,
                      "POST /echo HTTP/1.1\r\nHost: a\r\nAuthorization: Bearer %s\r\n"
                      "Content-Length: 30000\r\n\r\n",
                      words[i][0]);
        tt_buf_str(&request, tt_str(harness.web.big, 30000));
        assert_status(&harness, harness.anonymous, tt_buf_view(&request), words[i][1]);
    }
    harness_down(&harness);
}

struct drip {
    struct raw raw;
    uint64_t last_ms;
};

/* Sends at most one byte per millisecond, because a fast machine would otherwise reach the minimum
 * rate. Reports whether the connection is closed. */
static bool drips_until_closed(void *ctx)
{
    struct drip *drip = ctx;
    uint64_t now_ms = tt_clock_ms(tt_clock_real());
    if (now_ms != drip->last_ms) {
        drip->last_ms = now_ms;
        raw_text(&drip->raw, "x");
    }
    return drip->raw.closed;
}

/* Every byte counts as activity, but the request never completes. */
static void slow_body_times_out(void **state)
{
    (void)state;
    struct harness harness;
    struct drip drip = {.last_ms = 0};
    struct raw *raw = &drip.raw;
    struct tt_http_limits limits = {.header_timeout_ms = 1000};
    harness_up(&harness, &limits);
    int tries = 0;
    while (!raw_try_connect(&harness.web, raw, harness.web.h1_tls) && ++tries < 50) {
        raw_end(&harness.web, raw); /* the timeout also applies to the handshake */
    }
    raw_text(raw, "POST /echo HTTP/1.1\r\nHost: a\r\nContent-Length: 2000000\r\n\r\n");
    assert_true(fixture_turn_until(&harness.web.fixture, drips_until_closed, &drip));
    assert_int_equal(harness.web.requests, 0);
    raw_end(&harness.web, raw);
    harness_down(&harness);
}

static bool route_by_token(struct web *web, struct tt_http_exchange *ex)
{
    (void)web;
    tt_http_authenticate(ex, tt_http_request(ex)->authorization);
    return false;
}

static void check_connection_limits(struct tt_http_limits limits)
{
    static const struct {
        const char *account;
        bool is_accepted;
    } clients[] = {{"a:x", true}, {"a:x", true},  {"a:x", false}, /* the client's limit */
                   {"a:y", true}, {"a:y", true},  {"a:z", true},
                   {"a:z", true}, {"a:w", false}, /* the namespace's share */
                   {"b:x", true}};
    enum { COUNT = sizeof clients / sizeof clients[0] };
    struct harness harness;
    struct raw raws[COUNT];
    harness_up(&harness, &limits);
    harness.web.route = route_by_token;
    for (size_t i = 0; i < COUNT; i++) {
        TT_AUTO_FREE char *request = tt_xasprintf(
            "GET /echo HTTP/1.1\r\nHost: a\r\nAuthorization: system:serviceaccount:%s\r\n\r\n",
            clients[i].account);
        raw_connect(&harness.web, &raws[i], harness.anonymous);
        raw_text(&raws[i], request);
        assert_true(clients[i].is_accepted
                        ? raw_wait(&harness.web, &raws[i], " 200 OK", 1)
                        : fixture_turn_until(&harness.web.fixture, raw_is_closed, &raws[i]));
    }
    for (size_t i = 0; i < COUNT; i++) {
        assert_int_equal(raws[i].closed, !clients[i].is_accepted);
        raw_end(&harness.web, &raws[i]);
    }
    harness_down(&harness);
}

static void token_connections_are_limited(void **state)
{
    (void)state;
    check_connection_limits(
        (struct tt_http_limits){.connections_max = 8, .connections_per_client_max = 2});
    check_connection_limits(
        (struct tt_http_limits){.connections_per_tenant_max = 6, .connections_per_client_max = 2});
}

static bool holds_all(void *ctx)
{
    return ((const struct web *)ctx)->held_count == 4;
}

static void relayed_responses_have_their_own_limit(void **state)
{
    (void)state;
    struct harness harness;
    struct raw raws[4];
    struct tt_http_limits limits = {.response_bytes_per_client_max = 8};
    harness_up(&harness, &limits);
    harness.web.route = route_by_token;
    for (size_t i = 0; i < 4; i++) {
        raw_connect(&harness.web, &raws[i], harness.anonymous);
        raw_text(&raws[i], "GET /hold HTTP/1.1\r\nHost: a\r\nAuthorization: agent\r\n\r\n");
    }
    assert_true(fixture_turn_until(&harness.web.fixture, holds_all, &harness.web));
    struct tt_http_exchange **held = harness.web.held;
    harness.web.held_count = 0;
    tt_http_relay_for(held[0], 1);
    tt_http_relay_for(held[1], 2);
    tt_http_respond_text(held[0], 200, "text/plain", TT_STR("eight by"));
    assert_false(tt_http_is_backlogged(held[1]));
    assert_false(tt_http_is_backlogged(held[2]));
    tt_http_respond_text(held[1], 200, "text/plain", TT_STR("tw"));
    assert_true(tt_http_is_backlogged(held[1]));
    tt_http_respond_text(held[2], 200, "text/plain", TT_STR("eight by"));
    assert_true(tt_http_is_backlogged(held[3]));
    for (size_t i = 0; i < 4; i++) {
        raw_end(&harness.web, &raws[i]);
    }
    harness_down(&harness);
}

static void unread_responses_are_limited_per_namespace(void **state)
{
    (void)state;
    static const char *const accounts[] = {"a:x", "a:y", "a:z", "b:x"};
    struct harness harness;
    struct raw raws[4];
    struct tt_http_exchange *held[4];
    struct tt_http_limits limits = {.response_bytes_per_client_max = 4, .response_bytes_max = 8};
    harness_up(&harness, &limits);
    harness.web.route = route_by_token;
    for (size_t i = 0; i < 4; i++) {
        TT_AUTO_FREE char *request = tt_xasprintf(
            "GET /hold?%zu HTTP/1.1\r\nHost: a\r\nAuthorization: system:serviceaccount:%s\r\n\r\n",
            i, accounts[i]);
        raw_connect(&harness.web, &raws[i], harness.anonymous);
        raw_text(&raws[i], request);
    }
    assert_true(fixture_turn_until(&harness.web.fixture, holds_all, &harness.web));
    for (size_t i = 0; i < 4; i++) {
        held[tt_http_request(harness.web.held[i])->query.ptr[0] - '0'] = harness.web.held[i];
    }
    harness.web.held_count = 0;
    tt_http_respond_text(held[0], 200, "text/plain", TT_STR("four"));
    assert_false(tt_http_is_backlogged(held[2]));
    tt_http_respond_text(held[1], 200, "text/plain", TT_STR("four"));
    assert_true(tt_http_is_backlogged(held[2]));
    assert_false(tt_http_is_backlogged(held[3]));
    assert_true(raw_wait(&harness.web, &raws[1], "four", 1));
    assert_false(tt_http_is_backlogged(held[2]));
    for (size_t i = 0; i < 4; i++) {
        raw_end(&harness.web, &raws[i]);
    }
    harness_down(&harness);
}

/* Takes longer than a network's slice, and checks that the previous request had another turn. */
static bool route_slowly(struct web *web, struct tt_http_exchange *ex)
{
    (void)ex;
    uint64_t *previous_ms = web->route_ctx, now_ms = tt_loop_now_ms(web->fixture.loop);
    assert_int_not_equal(*previous_ms, now_ms);
    *previous_ms = now_ms;
    uv_sleep(3);
    return false;
}

static void slow_anonymous_requests_take_turns(void **state)
{
    (void)state;
    struct harness harness;
    struct raw anonymous[LIMIT];
    uint64_t previous_ms = 0;
    harness_up(&harness, NULL);
    harness.web.route = route_slowly;
    harness.web.route_ctx = &previous_ms;
    for (int i = 0; i < LIMIT; i++) {
        raw_connect(&harness.web, &anonymous[i], harness.anonymous);
    }
    for (int i = 0; i < LIMIT; i++) {
        raw_text(&anonymous[i], "GET /echo HTTP/1.1\r\nHost: a\r\n\r\n");
    }
    for (int i = 0; i < LIMIT; i++) {
        assert_true(raw_wait(&harness.web, &anonymous[i], " 200 OK", 1));
        raw_end(&harness.web, &anonymous[i]);
    }
    harness_down(&harness);
}

static void low_memory_evicts_the_least_active_connection(void **state)
{
    (void)state;
    enum { KEPT = 64 }; /* 128 KiB each of the smallest allowance */
    struct harness harness;
    struct raw raws[KEPT + 2]; /* the first is authenticated */
    struct tt_headroom *headroom = tt_headroom_new(UINT64_C(1) << 40);
    harness_up(&harness, &(struct tt_http_limits){.headroom = headroom, .retained_max = 32 << 20});
    for (size_t i = 0; i < KEPT + 2; i++) {
        raw_connect(&harness.web, &raws[i], i == 0 ? harness.web.h1_tls : harness.anonymous);
    }
    raw_text(&raws[1], "GET /echo HTTP/1.1\r\nHost: a\r\n\r\n");
    assert_true(raw_wait(&harness.web, &raws[1], " 200 OK", 1));
    tt_headroom_set_limit(headroom, 0);
    assert_true(fixture_turn_until(&harness.web.fixture, raw_is_closed, &raws[2]));
    for (size_t i = 0; i < KEPT + 2; i++) {
        assert_int_equal(raws[i].closed, i == 2);
        raw_end(&harness.web, &raws[i]);
    }
    harness_down(&harness);
    tt_headroom_free(headroom);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(token_connections_are_limited),
        cmocka_unit_test(unread_responses_are_limited_per_namespace),
        cmocka_unit_test(unauthenticated_request_size_is_limited),
        cmocka_unit_test(new_connection_evicts_idle_unauthenticated_one),
        cmocka_unit_test(token_authenticates_the_connection),
        cmocka_unit_test(token_lifts_limits_for_its_own_request),
        cmocka_unit_test(relayed_responses_have_their_own_limit),
        cmocka_unit_test(slow_body_times_out),
        cmocka_unit_test(slow_anonymous_requests_take_turns),
        cmocka_unit_test(low_memory_evicts_the_least_active_connection),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
