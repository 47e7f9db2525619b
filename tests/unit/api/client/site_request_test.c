/* Tests that the hub rejects requests that a site would ignore. A missing response would break the
 * site's connection for all users. */
#include "api/client/site_request.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

static int check(const char *user, const char *path, const char *accept)
{
    return tt_site_request_check(tt_str_c(user), tt_str_c(path), tt_str_c(accept), NULL);
}

static void user_path_and_accept_are_validated(void **state)
{
    char longest[TT_SITE_USER_SIZE_MAX + 2];
    (void)state;
    memset(longest, 'a', sizeof longest);
    longest[sizeof longest - 1] = '\0';
    assert_int_equal(check("alice b", "/api/v1/pods?limit=1", ""), TT_OK);
    assert_int_equal(check(longest + 1, "/api", "text/plain, */*"), TT_OK);
    assert_int_equal(check(longest, "/api", ""), TT_EBADREQUEST);
    assert_int_equal(check("", "/api", ""), TT_EBADREQUEST);
    assert_int_equal(check("Zo\xc3\xab", "/api", ""), TT_EBADREQUEST);
    assert_int_equal(check("alice", "api", ""), TT_EBADREQUEST);
    assert_int_equal(check("alice", "/a/..b/c..?d=/../", ""), TT_OK);
    assert_int_equal(check("alice", "/a/../b", ""), TT_EBADREQUEST);
    assert_int_equal(check("alice", "/a%2F.%2e?b", ""), TT_EBADREQUEST);
    assert_int_equal(check("alice", "/a b", ""), TT_EBADREQUEST);
    assert_int_equal(check("alice", "/caf\xc3\xa9", ""), TT_EBADREQUEST);
    assert_int_equal(check("alice", "/api", "text/html;\tq=1"), TT_EBADREQUEST);
}

static void mutating_request_is_validated(void **state)
{
    (void)state;
    const struct tt_str none = TT_STR("");
    assert_int_equal(tt_site_method_check(TT_STR("DELETE"), none, none, NULL), TT_OK);
    assert_int_equal(tt_site_method_check(TT_STR("PATCH"), TT_STR("application/json-patch+json"),
                                          TT_STR("key 1"), NULL),
                     TT_OK);
    assert_int_equal(tt_site_method_check(TT_STR("patch"), none, none, NULL), TT_EBADREQUEST);
    assert_int_equal(tt_site_method_check(none, none, none, NULL), TT_EBADREQUEST);
    assert_int_equal(tt_site_method_check(TT_STR("PUT"), TT_STR("a\r\nb: c"), none, NULL),
                     TT_EBADREQUEST);
    assert_int_equal(tt_site_method_check(TT_STR("PUT"), none, TT_STR("a\nb"), NULL),
                     TT_EBADREQUEST);
}

static void upgrade_protocol_must_be_supported(void **state)
{
    (void)state;
    assert_int_equal(tt_site_upgrade_check(TT_STR(""), NULL), TT_OK);
    assert_int_equal(tt_site_upgrade_check(TT_STR("WebSocket"), NULL), TT_OK);
    assert_int_equal(tt_site_upgrade_check(TT_STR("SPDY/3.1"), NULL), TT_OK);
    assert_int_equal(tt_site_upgrade_check(TT_STR("h2c"), NULL), TT_EBADREQUEST);
}

static void only_handshake_headers_are_forwarded(void **state)
{
    (void)state;
    static const char *const rejected[] = {
        "authorization: Bearer x\n",
        "impersonate-user: root\n",
        "sec-websocket-key: a\r\n",
        "sec-websocket-key : a\n",
        "sec-websocket-protocol: other, v1.stream.tutti.dev\n",
    };
    struct tt_http_header headers[TT_SITE_HANDSHAKE_MAX];
    size_t count = 0;
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, 1024);
    const struct tt_http_header one = {TT_STR("sec-websocket-key"), TT_STR("a: b")};
    for (size_t i = 0; i < TT_SITE_HANDSHAKE_MAX; i++) {
        tt_site_handshake_write(&text, &one);
    }
    assert_int_equal(tt_site_handshake_read(tt_buf_view(&text), headers, &count, NULL), TT_OK);
    assert_int_equal(count, TT_SITE_HANDSHAKE_MAX);
    assert_true(tt_str_eq(headers[count - 1].value, one.value));
    tt_site_handshake_write(&text, &one);
    assert_int_equal(tt_site_handshake_read(tt_buf_view(&text), headers, &count, NULL),
                     TT_EBADREQUEST);
    for (size_t i = 0; i < sizeof rejected / sizeof rejected[0]; i++) {
        assert_int_equal(tt_site_handshake_read(tt_str_c(rejected[i]), headers, &count, NULL),
                         TT_EBADREQUEST);
    }
}

static void service_accounts_of_a_namespace_are_one_tenant(void **state)
{
    (void)state;
    assert_true(tt_site_is_same_tenant("alice", "alice"));
    assert_false(tt_site_is_same_tenant("oidc:alice", "oidc:bob"));
    assert_true(tt_site_is_same_tenant("system:serviceaccount:a:x", "system:serviceaccount:a:y"));
    assert_false(tt_site_is_same_tenant("system:serviceaccount:a:x", "system:serviceaccount:ab:x"));
    assert_true(tt_site_is_same_tenant("system:serviceaccount:a", "system:serviceaccount:b"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(mutating_request_is_validated),
        cmocka_unit_test(upgrade_protocol_must_be_supported),
        cmocka_unit_test(only_handshake_headers_are_forwarded),
        cmocka_unit_test(service_accounts_of_a_namespace_are_one_tenant),
        cmocka_unit_test(user_path_and_accept_are_validated),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
