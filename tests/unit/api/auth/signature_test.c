/* Tests AWS Signature Version 4 verification with a request signed by botocore and with invalid
 * variants. */
#include "api/auth/signature.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#define SIGNED_MS UINT64_C(1767323045000) /* 2026-01-02T03:04:05Z */
#define SECRET    TT_STR("top/secret+1")
#define SCOPE     "AWS4-HMAC-SHA256 Credential=shop.key/20260102/eu-west-1/states/aws4_request, "
#define NAMES     "SignedHeaders=content-type;host;x-amz-date;x-amz-target;x-spaces, "
#define DIGEST    "Signature=9a6292fb3ff460d9a4937adcacaee57c7d2d5e2b0ae446943b227600e3d5b495"

struct signed_request {
    struct tt_http_request http;
    struct tt_http_repeated headers[5];
};

static void init_request(struct signed_request *request)
{
    const struct tt_http_header headers[] = {
        {TT_STR("x-amz-target"), TT_STR("AWSStepFunctions.ListStateMachines")},
        {TT_STR("content-type"), TT_STR("application/x-amz-json-1.0")},
        {TT_STR("x-spaces"), TT_STR("  a   b ")},
        {TT_STR("x-amz-date"), TT_STR("20260102T030405Z")},
    };
    memset(request, 0, sizeof *request);
    for (size_t i = 0; i < 4; i++) {
        request->headers[i].header = headers[i];
        request->headers[i].next = i < 3 ? &request->headers[i + 1] : NULL;
    }
    request->http = (struct tt_http_request){.method = TT_HTTP_POST,
                                             .path = TT_STR("/"),
                                             .authority = TT_STR("127.0.0.1:7001"),
                                             .authorization = TT_STR(SCOPE NAMES DIGEST),
                                             .headers = request->headers,
                                             .body = TT_STR("{\"maxResults\":  1}")};
}

static int check(const struct signed_request *request, struct tt_str secret, uint64_t wall_ms)
{
    struct tt_signature signature;
    struct tt_signature_key key;
    struct tt_err err;
    tt_err_init(&err);
    int r = tt_signature_parse(request->http.authorization, &signature, &err);
    struct tt_signature_hasher *hasher = tt_signature_hasher_new();
    r = r ? r : tt_signature_derive_key(hasher, &signature, secret, &key, &err);
    r = r ? r : tt_signature_check(hasher, &signature, &request->http, &key, wall_ms, &err);
    tt_signature_hasher_free(hasher);
    return r;
}

static void botocore_signature_is_accepted(void **state)
{
    struct signed_request request;
    struct tt_signature signature;
    (void)state;
    init_request(&request);
    assert_int_equal(check(&request, SECRET, SIGNED_MS), TT_OK);
    assert_int_equal(tt_signature_parse(request.http.authorization, &signature, NULL), TT_OK);
    assert_true(tt_str_eq_c(signature.key_id, "shop.key"));
}

static void modified_request_is_rejected(void **state)
{
    struct signed_request request;
    (void)state;
    init_request(&request);
    assert_int_equal(check(&request, TT_STR("another"), SIGNED_MS), TT_ENOTFOUND);
    request.http.body = TT_STR("{\"maxResults\":  2}");
    assert_int_equal(check(&request, SECRET, SIGNED_MS), TT_ENOTFOUND);
    init_request(&request);
    request.headers[0].header.value = TT_STR("AWSStepFunctions.DeleteStateMachine");
    assert_int_equal(check(&request, SECRET, SIGNED_MS), TT_ENOTFOUND);
    init_request(&request);
    request.http.authority = TT_STR("127.0.0.1:7002");
    assert_int_equal(check(&request, SECRET, SIGNED_MS), TT_ENOTFOUND);
}

static void signature_is_valid_for_five_minutes(void **state)
{
    struct signed_request request;
    (void)state;
    init_request(&request);
    assert_int_equal(check(&request, SECRET, SIGNED_MS + 299000), TT_OK);
    assert_int_equal(check(&request, SECRET, SIGNED_MS - 299000), TT_OK);
    assert_int_equal(check(&request, SECRET, SIGNED_MS + 301000), TT_EUNAUTHORIZED);
    assert_int_equal(check(&request, SECRET, SIGNED_MS - 301000), TT_EUNAUTHORIZED);
}

static void duplicate_header_is_rejected(void **state)
{
    struct signed_request request;
    (void)state;
    init_request(&request);
    request.headers[3].next = &request.headers[4];
    request.headers[4].header = request.headers[0].header;
    assert_int_equal(check(&request, SECRET, SIGNED_MS), TT_EUNAUTHORIZED);
}

static void target_header_must_be_signed(void **state)
{
    struct signed_request request;
    (void)state;
    init_request(&request);
    request.http.authorization = TT_STR(SCOPE "SignedHeaders=host;x-amz-date, " DIGEST);
    assert_int_equal(check(&request, SECRET, SIGNED_MS), TT_EUNAUTHORIZED);
}

/* Each repetition would process the header's value again. */
static void signed_headers_must_not_repeat(void **state)
{
    struct signed_request request;
    (void)state;
    init_request(&request);
    request.http.authorization =
        TT_STR(SCOPE "SignedHeaders=host;host;x-amz-date;x-amz-target, " DIGEST);
    assert_int_equal(check(&request, SECRET, SIGNED_MS), TT_EUNAUTHORIZED);
    request.http.authorization =
        TT_STR(SCOPE "SignedHeaders=host;x-amz-date;x-amz-target;host, " DIGEST);
    assert_int_equal(check(&request, SECRET, SIGNED_MS), TT_EUNAUTHORIZED);
}

/* Each part of the scope costs an HMAC. */
static void scope_must_have_four_parts(void **state)
{
    const struct tt_str header = TT_STR(
        "AWS4-HMAC-SHA256 Credential=shop.key/20260102/a/b/states/aws4_request, " NAMES DIGEST);
    struct tt_signature signature;
    (void)state;
    assert_int_equal(tt_signature_parse(header, &signature, NULL), TT_EUNAUTHORIZED);
}

static void malformed_authorization_is_rejected(void **state)
{
    static const char *const bad[] = {"",
                                      "Bearer x",
                                      "AWS4-HMAC-SHA256",
                                      "AWS4-HMAC-SHA256 Nonsense=1",
                                      SCOPE NAMES,
                                      SCOPE NAMES "Signature=12",
                                      NAMES DIGEST};
    struct tt_signature signature;
    (void)state;
    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++) {
        assert_int_equal(tt_signature_parse(tt_str_c(bad[i]), &signature, NULL), TT_EUNAUTHORIZED);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(botocore_signature_is_accepted),
        cmocka_unit_test(modified_request_is_rejected),
        cmocka_unit_test(signature_is_valid_for_five_minutes),
        cmocka_unit_test(duplicate_header_is_rejected),
        cmocka_unit_test(target_header_must_be_signed),
        cmocka_unit_test(signed_headers_must_not_repeat),
        cmocka_unit_test(scope_must_have_four_parts),
        cmocka_unit_test(malformed_authorization_is_rejected),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
