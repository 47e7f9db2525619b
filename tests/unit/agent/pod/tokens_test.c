/* Tests the lifecycle of a pod's token on its node: request, use, renewal and deletion with the
 * pod. */
#include "agent/pod/tokens.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

struct fixture {
    uint64_t now_ms, wall_offset_ms;
    struct tt_clock clock;
    struct tokens *tokens;
    struct pod *pod;
    struct request last; /* last request; only done and ctx stay valid */
    char body[1024];
    unsigned sent, changes;
};
static struct fixture *current; /* the send callback has no context */

static uint64_t clock_ns(void *ctx)
{
    return ((struct fixture *)ctx)->now_ms * 1000000;
}

static int fake_send(struct tt_api_client *client, const struct request *request,
                     struct tt_err *err)
{
    (void)client;
    (void)err;
    assert_true(request->body.len < sizeof current->body);
    memcpy(current->body, request->body.ptr, request->body.len);
    current->body[request->body.len] = '\0';
    current->last = *request;
    current->sent++;
    return TT_OK;
}

static void changed(void *ctx, struct tt_str pod_uid)
{
    assert_true(pod_uid.len > 0);
    ((struct fixture *)ctx)->changes++;
}

static int setup(void **state)
{
    static const char json[] =
        "{\"metadata\":{\"name\":\"p\",\"namespace\":\"shop\",\"uid\":\"u-1\"},\"spec\":{"
        "\"serviceAccountName\":\"web\",\"containers\":[{\"name\":\"c\",\"image\":\"i\"}]}}";
    struct fixture *f = TT_NEW(struct fixture);
    f->now_ms = 1000;
    f->clock = (struct tt_clock){.monotonic_ns = clock_ns, .ctx = f};
    const struct tokens_config config = {
        .send = fake_send, .clock = &f->clock, .changed = changed, .ctx = f};
    f->tokens = tokens_new(&config);
    assert_int_equal(pod_new(tt_str_c(json), &f->pod, NULL), TT_OK);
    current = f;
    *state = f;
    return 0;
}

static int teardown(void **state)
{
    struct fixture *f = *state;
    tokens_free(f->tokens);
    pod_unref(f->pod);
    tt_free(f);
    return 0;
}

static int get(struct fixture *f, struct tt_str *ret_token)
{
    const struct token_spec params = {
        .pod = f->pod, .audience = TT_STR("vault"), .expiration_s = 1000};
    const struct token_source source = tokens_source(f->tokens);
    return source.get(source.ctx, &params, ret_token, NULL);
}

static void respond(struct fixture *f, const char *token)
{
    char text[256];
    (void)snprintf(text, sizeof text,
                   "{\"spec\":{\"expirationSeconds\":1000},\"status\":{\"token\":\"%s\"}}", token);
    f->last.done(f->last.ctx, 201, tt_str_c(text), NULL);
}

static void reject(struct fixture *f, int status, int code)
{
    struct tt_err err;
    tt_err_init(&err);
    assert_int_equal(TT_FAIL(&err, code, "no"), code);
    f->last.done(f->last.ctx, status, TT_STR(""), &err);
}

static void token_is_requested_once_and_bound_to_pod(void **state)
{
    struct fixture *f = *state;
    struct tt_str token;
    assert_int_equal(get(f, &token), TT_EBUSY);
    assert_int_equal(get(f, &token), TT_EBUSY);
    assert_int_equal(f->sent, 1);
    assert_true(tt_str_eq_c(f->last.name, "web") && tt_str_eq_c(f->last.namespace, "shop"));
    assert_string_equal(f->body, "{\"spec\":{\"audiences\":[\"vault\"],\"expirationSeconds\":1000,"
                                 "\"boundObjectRef\":{\"kind\":\"Pod\",\"apiVersion\":\"v1\","
                                 "\"name\":\"p\",\"uid\":\"u-1\"}}}");
    respond(f, "one");
    assert_int_equal(f->changes, 1);
    assert_int_equal(get(f, &token), TT_OK);
    assert_true(tt_str_eq_c(token, "one"));
}

static void token_is_renewed_at_80_percent_of_lifetime(void **state)
{
    struct fixture *f = *state;
    struct tt_str token;
    assert_int_equal(get(f, &token), TT_EBUSY);
    respond(f, "one");
    f->now_ms += 799999;
    tokens_tick(f->tokens);
    assert_int_equal(f->sent, 1);
    f->now_ms += 1;
    tokens_tick(f->tokens);
    tokens_tick(f->tokens);
    assert_int_equal(f->sent, 2);
    reject(f, 0, TT_EUNAVAILABLE); /* servers unavailable: the cached token is used */
    assert_int_equal(get(f, &token), TT_OK);
    assert_true(tt_str_eq_c(token, "one"));
    f->now_ms += 5000;
    tokens_tick(f->tokens);
    respond(f, "two");
    assert_int_equal(get(f, &token), TT_OK);
    assert_true(tt_str_eq_c(token, "two"));
}

static void rejection_is_reported_and_outage_is_retried(void **state)
{
    struct fixture *f = *state;
    struct tt_str token;
    assert_int_equal(get(f, &token), TT_EBUSY);
    reject(f, 503, TT_EUNAVAILABLE);
    assert_int_equal(get(f, &token), TT_EBUSY);
    f->now_ms += 5000;
    tokens_tick(f->tokens);
    reject(f, 404, TT_ENOTFOUND);
    assert_int_equal(get(f, &token), TT_ENOTFOUND);
    f->now_ms += 5000;
    tokens_tick(f->tokens);
    respond(f, "late");
    assert_int_equal(get(f, &token), TT_OK);
}

static void rejected_requests_back_off(void **state)
{
    struct fixture *f = *state;
    struct tt_str token;
    assert_int_equal(get(f, &token), TT_EBUSY);
    static const uint64_t delays_ms[] = {5000, 10000, 20000, 40000, 80000, 120000, 120000};
    for (unsigned i = 0; i < sizeof delays_ms / sizeof delays_ms[0]; i++) {
        reject(f, 404, TT_ENOTFOUND);
        f->now_ms += delays_ms[i] - 1;
        tokens_tick(f->tokens);
        assert_int_equal(f->sent, i + 1);
        f->now_ms += 1;
        tokens_tick(f->tokens);
        assert_int_equal(f->sent, i + 2);
    }
    respond(f, "late");
}

static void token_is_dropped_with_its_pod(void **state)
{
    struct fixture *f = *state;
    struct tt_str token;
    assert_int_equal(get(f, &token), TT_EBUSY);
    tokens_drop(f->tokens, TT_STR("u-1")); /* while the request is pending */
    respond(f, "orphaned");
    assert_int_equal(f->changes, 0);
    assert_int_equal(get(f, &token), TT_EBUSY);
    respond(f, "one");
    tokens_drop(f->tokens, TT_STR("u")); /* another pod's UID */
    assert_int_equal(get(f, &token), TT_OK);
    tokens_drop(f->tokens, TT_STR("u-1"));
    assert_int_equal(get(f, &token), TT_EBUSY);
    respond(f, "two");
}

static void namespace_cannot_take_all_tokens(void **state)
{
    static const char json[] =
        "{\"metadata\":{\"name\":\"p\",\"namespace\":\"test\",\"uid\":\"u-2\"},\"spec\":{"
        "\"containers\":[{\"name\":\"c\",\"image\":\"i\"}]}}";
    struct fixture *f = *state;
    const struct token_source source = tokens_source(f->tokens);
    struct pod *other;
    struct tt_str token;
    assert_int_equal(pod_new(tt_str_c(json), &other, NULL), TT_OK);
    struct token_spec spec = {.pod = other, .audience = TT_STR(""), .expiration_s = 600};
    for (; source.get(source.ctx, &spec, &token, NULL) == TT_EBUSY; spec.expiration_s++) {
        respond(f, "one");
    }
    assert_int_equal(get(f, &token), TT_EBUSY);
    respond(f, "two");
    assert_int_equal(get(f, &token), TT_OK);
    tokens_drop(f->tokens, TT_STR("u-2"));
    assert_int_equal(source.get(source.ctx, &spec, &token, NULL), TT_EBUSY);
    respond(f, "three");
    pod_unref(other);
}

static void namespace_has_few_requests_in_flight(void **state)
{
    enum { REQUESTS_MAX = 8, TOKENS = 100 };
    static const char json[] =
        "{\"metadata\":{\"name\":\"p\",\"namespace\":\"test\",\"uid\":\"u-2\"},\"spec\":{"
        "\"containers\":[{\"name\":\"c\",\"image\":\"i\"}]}}";
    struct fixture *f = *state;
    const struct token_source source = tokens_source(f->tokens);
    struct request pending[REQUESTS_MAX];
    struct pod *other;
    struct tt_str token;
    assert_int_equal(pod_new(tt_str_c(json), &other, NULL), TT_OK);
    for (int i = 0; i < TOKENS; i++) {
        const struct token_spec spec = {other, TT_STR(""), 600 + i};
        assert_int_equal(source.get(source.ctx, &spec, &token, NULL), TT_EBUSY);
        if (i < REQUESTS_MAX) {
            pending[i] = f->last;
        }
    }
    tokens_tick(f->tokens);
    assert_int_equal(f->sent, REQUESTS_MAX);
    respond(f, "one"); /* starts the next request */
    assert_int_equal(f->sent, REQUESTS_MAX + 1);
    pending[REQUESTS_MAX - 1] = f->last;
    assert_int_equal(get(f, &token), TT_EBUSY); /* another namespace does not wait */
    respond(f, "two");
    assert_int_equal(get(f, &token), TT_OK);
    tokens_drop(f->tokens, TT_STR("u-2"));
    for (int i = 0; i < REQUESTS_MAX; i++) {
        f->last = pending[i];
        respond(f, "orphaned");
    }
    assert_int_equal(f->sent, REQUESTS_MAX + 2);
    pod_unref(other);
}

static uint64_t clock_wall_ms(void *ctx)
{
    const struct fixture *f = ctx;
    return f->now_ms + f->wall_offset_ms;
}

static void respond_at(struct fixture *f, uint64_t server_ms)
{
    char time[TT_TIME_TEXT_SIZE], members[128];
    (void)tt_time_format(server_ms + 1000000, time);
    (void)snprintf(members, sizeof members, "t\",\"expirationTimestamp\":\"%s", time);
    respond(f, members);
}

/* Serves the requests of the next `seconds`, and returns their number. */
static unsigned count_renewals(struct fixture *f, uint64_t server_offset_ms, unsigned seconds)
{
    unsigned first = f->sent;
    for (unsigned i = 0; i < seconds; i++) {
        unsigned sent = f->sent;
        f->now_ms += 1000;
        tokens_tick(f->tokens);
        if (f->sent > sent) {
            respond_at(f, f->now_ms + server_offset_ms);
        }
    }
    return f->sent - first;
}

static void misdated_token_is_renewed_early_with_backoff(void **state)
{
    enum { DAY_MS = 86400000 };
    struct fixture *f = *state;
    struct tt_str token;
    f->clock.wall_ms = clock_wall_ms;
    f->wall_offset_ms = 2 * DAY_MS;
    assert_int_equal(get(f, &token), TT_EBUSY);
    respond_at(f, clock_wall_ms(f));
    assert_int_equal(count_renewals(f, 2 * DAY_MS, 100), 0);
    f->wall_offset_ms = DAY_MS; /* both clocks go back */
    assert_int_equal(count_renewals(f, DAY_MS, 100), 1);
    f->wall_offset_ms = 2 * DAY_MS; /* both go forward */
    assert_int_equal(count_renewals(f, 2 * DAY_MS, 100), 1);
    f->wall_offset_ms = DAY_MS; /* the server is ahead */
    assert_int_equal(count_renewals(f, 2 * DAY_MS, 500), 5);
    assert_int_equal(count_renewals(f, DAY_MS, 500), 1);
}

int main(void)
{
#define TEST(test) cmocka_unit_test_setup_teardown(test, setup, teardown)
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(misdated_token_is_renewed_early_with_backoff, setup,
                                        teardown),
        TEST(token_is_requested_once_and_bound_to_pod),
        TEST(token_is_renewed_at_80_percent_of_lifetime),
        TEST(rejection_is_reported_and_outage_is_retried),
        TEST(rejected_requests_back_off),
        TEST(namespace_cannot_take_all_tokens),
        TEST(token_is_dropped_with_its_pod),
        TEST(namespace_has_few_requests_in_flight),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
