/* Tests that unauthenticated connections have tight limits and evict only each other, never
 * authenticated ones. */
#include "tests/unit/lib/http/raw.h"

/* The server of web.h plus a TLS context for clients without a certificate. */
struct street {
    struct web web;
    struct tt_tls_context *anonymous;
};

static void street_up(struct street *street, const struct tt_http_limits *limits)
{
    char paths[3][FIXTURE_PATH_SIZE];
    struct tt_err err;
    tt_err_init(&err);
    web_up(&street->web, limits);
    struct tt_tls_config config = fixture_config(false, paths, &street->web.fixture, "user");
    config.cert_path = NULL;
    config.key_path = NULL;
    config.alpn = "http/1.1";
    fixture_must(tt_tls_context_new(&config, &street->anonymous, &err), &err);
}

static void street_down(struct street *street)
{
    tt_tls_context_unref(street->anonymous);
    web_down(&street->web);
}

/* Sends `request` on a new connection and asserts that the response contains `status`. */
static void assert_answer(struct street *street, struct tt_tls_context *tls, struct tt_str request,
                          const char *status)
{
    struct raw raw;
    raw_connect(&street->web, &raw, tls);
    raw_send(&raw, request);
    assert_true(raw_wait(&street->web, &raw, status, 1));
    raw_end(&street->web, &raw);
}

static void strangers_have_little_to_say(void **state)
{
    (void)state;
    struct street street;
    struct tt_buf request;
    street_up(&street, NULL);
    struct tt_tls_context *known = street.web.h1_tls;
    tt_buf_init(&request, 1 << 20);
    tt_buf_c(&request, "POST /echo HTTP/1.1\r\nHost: a\r\nContent-Length: 30000\r\n\r\n");
    tt_buf_str(&request, tt_str(street.web.big, 30000));
    assert_answer(&street, street.anonymous, tt_buf_view(&request), "HTTP/1.1 413 ");
    assert_answer(&street, known, tt_buf_view(&request), "HTTP/1.1 200 ");
    tt_buf_reset(&request);
    tt_buf_c(&request, "GET /echo HTTP/1.1\r\nHost: a\r\nX-Long: ");
    tt_buf_str(&request, tt_str(street.web.big, 9000));
    tt_buf_c(&request, "\r\n\r\n");
    assert_answer(&street, street.anonymous, tt_buf_view(&request), "HTTP/1.1 431 ");
    assert_answer(&street, known, tt_buf_view(&request), "HTTP/1.1 200 ");
    tt_buf_fini(&request);
    street_down(&street);
}

enum { ROOM = 4 };

static void a_newcomer_takes_the_place_of_an_idle_stranger(void **state)
{
    (void)state;
    struct street street;
    struct raw known;
    struct raw strangers[ROOM];
    struct raw late;
    struct tt_http_limits limits = {.strangers_max = ROOM, .connections_max = 1};
    street_up(&street, &limits);
    raw_connect(&street.web, &known, street.web.h1_tls);
    for (int i = 0; i < ROOM; i++) {
        raw_connect(&street.web, &strangers[i], street.anonymous);
    }
    raw_text(&strangers[0], "GET /echo HTTP/1.1\r\nHost: a\r\n\r\n"); /* marks it as recently active */
    assert_true(raw_wait(&street.web, &strangers[0], " 200 OK", 1));
    raw_connect(&street.web, &late, street.anonymous);
    assert_true(fixture_turn_until(&street.web.fixture, raw_is_closed, &strangers[1]));
    raw_text(&known, "GET /echo HTTP/1.1\r\nHost: a\r\n\r\n");
    assert_true(raw_wait(&street.web, &known, " 200 OK", 1));
    raw_text(&late, "GET /echo HTTP/1.1\r\nHost: a\r\n\r\n");
    assert_true(raw_wait(&street.web, &late, " 200 OK", 1));
    assert_false(strangers[0].closed);
    for (int i = 0; i < ROOM; i++) {
        raw_end(&street.web, &strangers[i]);
    }
    raw_end(&street.web, &known);
    raw_end(&street.web, &late);
    street_down(&street);
}

static bool route_with_token(struct web *web, struct tt_http_exchange *ex)
{
    (void)web;
    tt_http_know(ex, TT_STR("spiffe://test/serviceaccount/default/x"));
    return false;
}

static void who_shows_a_token_is_a_stranger_no_longer(void **state)
{
    (void)state;
    struct street street;
    struct raw raw;
    struct raw strangers[ROOM + 1];
    struct tt_http_limits limits = {.strangers_max = ROOM};
    street_up(&street, &limits);
    raw_connect(&street.web, &raw, street.anonymous);
    street.web.route = route_with_token;
    raw_text(&raw, "POST /echo HTTP/1.1\r\nHost: a\r\nContent-Length: 2\r\n\r\nhi");
    assert_true(raw_wait(&street.web, &raw, " 200 OK", 1));
    street.web.route = NULL;
    for (int i = 0; i <= ROOM; i++) {
        raw_connect(&street.web, &strangers[i], street.anonymous);
    }
    raw_text(&raw, "POST /echo HTTP/1.1\r\nHost: a\r\nContent-Length: 30000\r\n\r\n");
    raw_send(&raw, tt_str(street.web.big, 30000));
    assert_true(raw_wait(&street.web, &raw, " 200 OK", 2));
    for (int i = 0; i <= ROOM; i++) {
        raw_end(&street.web, &strangers[i]);
    }
    raw_end(&street.web, &raw);
    street_down(&street);
}

static void know_by_token(struct tt_http_exchange *ex)
{
    if (tt_str_eq_c(tt_http_request(ex)->authorization, "Bearer good")) {
        tt_http_know(ex, TT_STR("spiffe://test/serviceaccount/default/x"));
    }
}

/* Terraform uploads its state hours later, on a new connection. */
static void a_token_counts_for_the_request_that_shows_it(void **state)
{
    (void)state;
    static const char *const words[][2] = {{"good", "HTTP/1.1 200 "}, {"bad", "HTTP/1.1 413 "}};
    struct street street;
    street_up(&street, NULL);
    street.web.announced = know_by_token;
    for (size_t i = 0; i < 2; i++) {
        TT_AUTO_BUF struct tt_buf request;
        tt_buf_init(&request, 1 << 20);
        tt_buf_printf(&request,
                      "POST /echo HTTP/1.1\r\nHost: a\r\nAuthorization: Bearer %s\r\n"
                      "Content-Length: 30000\r\n\r\n",
                      words[i][0]);
        tt_buf_str(&request, tt_str(street.web.big, 30000));
        assert_answer(&street, street.anonymous, tt_buf_view(&request), words[i][1]);
    }
    street_down(&street);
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
static void a_body_that_drips_is_cut_in_time(void **state)
{
    (void)state;
    struct street street;
    struct drip drip = {.last_ms = 0};
    struct raw *raw = &drip.raw;
    struct tt_http_limits limits = {.header_timeout_ms = 1000};
    street_up(&street, &limits);
    int tries = 0;
    while (!raw_try_connect(&street.web, raw, street.web.h1_tls) && ++tries < 50) {
        raw_end(&street.web, raw); /* the timeout also applies to the handshake */
    }
    raw_text(raw, "POST /echo HTTP/1.1\r\nHost: a\r\nContent-Length: 2000000\r\n\r\n");
    assert_true(fixture_turn_until(&street.web.fixture, drips_until_closed, &drip));
    assert_int_equal(street.web.requests, 0);
    raw_end(&street.web, raw);
    street_down(&street);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(strangers_have_little_to_say),
        cmocka_unit_test(a_newcomer_takes_the_place_of_an_idle_stranger),
        cmocka_unit_test(who_shows_a_token_is_a_stranger_no_longer),
        cmocka_unit_test(a_token_counts_for_the_request_that_shows_it),
        cmocka_unit_test(a_body_that_drips_is_cut_in_time),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
