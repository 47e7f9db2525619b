/* Tests the response parser with what a tenant's pod may send. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "lib/http/response.h"

static void count_body(void *ctx, struct tt_str bytes)
{
    *(size_t *)ctx += bytes.len;
}

/* Parses `text` and returns the number of body bytes that the parser reported. */
static size_t body_size(const char *text)
{
    static const struct tt_http_response_events events = {.body = count_body};
    size_t size = 0;
    struct tt_str input = tt_str_c(text);
    struct tt_http_response *response = tt_http_response_new(&events, &size, false);
    (void)tt_http_response_read(response, &input);
    tt_http_response_free(response);
    return size;
}

#define BODY "Content-Length: 2\r\n\r\nab"

static void status_without_a_body_reports_none(void **state)
{
    (void)state;
    assert_int_equal(body_size("HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 200 OK\r\n" BODY), 2);
    assert_int_equal(body_size("HTTP/1.1 199 X\r\n" BODY "HTTP/1.1 204 X\r\n\r\n"), 0);
    assert_int_equal(body_size("HTTP/1.1 204 X\r\n" BODY), 0);
    assert_int_equal(body_size("HTTP/1.1 304 X\r\n" BODY), 0);
}

static void input_after_the_end_is_not_parsed(void **state)
{
    static const struct tt_http_response_events events = {.body = count_body};
    (void)state;
    size_t size = 0;
    struct tt_str input = TT_STR("HTTP/1.1 200 OK\r\n" BODY "cd");
    struct tt_http_response *response = tt_http_response_new(&events, &size, false);
    assert_int_equal(tt_http_response_read(response, &input), TT_HTTP_RESPONSE_DONE);
    input = tt_str_skip(input, 1);
    assert_int_equal(tt_http_response_read(response, &input), TT_HTTP_RESPONSE_DONE);
    assert_int_equal(input.len, 1);
    assert_int_equal(size, 2);
    tt_http_response_free(response);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(status_without_a_body_reports_none),
        cmocka_unit_test(input_after_the_end_is_not_parsed),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
