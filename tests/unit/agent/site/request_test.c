/* Tests parsing of requests from the hub. A hub user is never mapped to a user of the site's
 * cluster. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "agent/site/request.h"

static void hub_user_is_prefixed(void **state)
{
    (void)state;
    struct site_request request;
    struct tt_err err;
    tt_err_init(&err);
    assert_int_equal(site_request_parse(TT_STR("{\"id\":7,\"user\":\"alice\",\"groups\":[\"tutti:"
                                               "admins\"],\"path\":\"/api/v1/pods?limit=1\","
                                               "\"accept\":\"\"}"),
                                        "hq", &request, &err),
                     TT_OK);
    assert_int_equal(request.id, 7);
    assert_string_equal(request.user, "site:hq/alice");
    assert_string_equal(request.group, "site:hq");
    assert_string_equal(request.path, "/api/v1/pods?limit=1");
    assert_null(request.accept);
    site_request_fini(&request);
}

static void malformed_and_header_injecting_requests_are_rejected(void **state)
{
    (void)state;
    static const char *const texts[] = {
        "",
        "[]",
        "{\"id\":7,\"path\":\"/api\"}",
        "{\"id\":7,\"user\":\"\",\"path\":\"/api\"}",
        "{\"user\":\"alice\",\"path\":\"/api\"}",
        "{\"id\":7,\"user\":\"alice\",\"path\":\"api\"}",
        "{\"id\":7,\"user\":\"alice\",\"path\":\"/api HTTP/1.1\"}",
        "{\"id\":7,\"user\":\"alice\\r\\nimpersonate-group: tutti:admins\",\"path\":\"/api\"}",
        "{\"id\":7,\"user\":\"alice\",\"path\":\"/api\",\"accept\":\"a\\nb\"}",
        "{\"id\":7,\"user\":\"alice\",\"user\":\"bob\",\"path\":\"/api\"}",
        "{\"id\":7,\"user\":\"alice\",\"path\":\"/api\",\"upgrade\":\"h2c\"}",
        "{\"id\":7,\"user\":\"alice\",\"path\":\"/api\",\"method\":\"PURGE\"}",
        "{\"id\":7,\"user\":\"alice\",\"path\":\"/api\",\"method\":\"PUT\",\"size\":-1}",
        "{\"id\":7,\"user\":\"alice\",\"path\":\"/api\",\"method\":\"PUT\",\"type\":\"a\\nb: c\"}",
        "{\"id\":7,\"user\":\"alice\",\"path\":\"/api\",\"method\":\"PUT\",\"key\":\"a\\nb: c\"}",
        "{\"id\":7,\"user\":\"alice\",\"path\":\"/api\",\"header\":\"impersonate-user: root\"}",
    };
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        struct site_request request;
        struct tt_err err;
        tt_err_init(&err);
        if (site_request_parse(tt_str_c(texts[i]), "hq", &request, &err) == TT_OK) {
            fail_msg("invalid request was accepted: %s", texts[i]);
        }
    }
}

static void stream_and_cancel_requests_are_parsed(void **state)
{
    (void)state;
    struct site_request request;
    struct tt_err err;
    tt_err_init(&err);
    assert_int_equal(site_request_parse(
                         TT_STR("{\"id\":8,\"user\":\"alice\",\"path\":\"/exec\",\"accept\":\"\","
                                "\"stream\":true,\"upgrade\":\"SPDY/3.1\",\"method\":\"POST\","
                                "\"header\":\"x-stream-protocol-version: v4.channel.k8s.io\\n\"}"),
                         "hq", &request, &err),
                     TT_OK);
    assert_true(request.is_stream && request.is_post && !request.is_canceled);
    assert_string_equal(request.upgrade, "SPDY/3.1");
    site_request_fini(&request);
    assert_int_equal(site_request_parse(TT_STR("{\"id\":8,\"gone\":true}"), "hq", &request, &err),
                     TT_OK);
    assert_true(request.is_canceled && request.id == 8);
    site_request_fini(&request);
}

static void mutating_request_describes_its_body(void **state)
{
    (void)state;
    struct site_request request;
    struct tt_err err;
    tt_err_init(&err);
    assert_int_equal(site_request_parse(TT_STR("{\"id\":9,\"user\":\"alice\",\"path\":\"/api\","
                                               "\"accept\":\"\",\"method\":\"PATCH\",\"type\":"
                                               "\"application/apply-patch+yaml\",\"key\":\"\","
                                               "\"size\":12}"),
                                        "hq", &request, &err),
                     TT_OK);
    assert_true(request.is_write && !request.is_stream && request.size == 12);
    assert_string_equal(request.method, "PATCH");
    assert_string_equal(request.type, "application/apply-patch+yaml");
    assert_null(request.key);
    site_request_fini(&request);
    assert_int_equal(site_request_parse(TT_STR("{\"id\":9,\"user\":\"alice\",\"path\":\"/api\","
                                               "\"method\":\"GET\"}"),
                                        "hq", &request, &err),
                     TT_OK);
    assert_false(request.is_write);
    site_request_fini(&request);
}

#define STATUS_JSON(text)  "{\"kind\":\"Status\",\"message\":\"" text "\"}"
#define ALICE_CANNOT(text) STATUS_JSON("x is forbidden: User \\\"site:hq/alice\\\" cannot " text)

static void forbidden_response_yields_permission_hint(void **state)
{
    (void)state;
    static const struct {
        const char *rejection; /* response of the site's API */
        const char *hint;      /* substring of the hint; NULL for no hint */
    } cases[] = {
        {ALICE_CANNOT("patch resource \\\"deployments/scale\\\" in API group \\\"apps\\\" in the "
                      "namespace \\\"shop\\\""),
         "tuttictl why --can site:hq/alice patch deployments --subresource=scale -n shop"},
        {ALICE_CANNOT("get resource \\\"nodes\\\" in API group \\\"\\\" at the cluster scope"),
         "tuttictl why --can site:hq/alice get nodes"},
        {ALICE_CANNOT("get path \\\"/metrics\\\""),
         "tuttictl why --can site:hq/alice get /metrics"},
        {STATUS_JSON(
             "users \\\"site:hq/alice\\\" is forbidden: User \\\"site\\\" cannot impersonate "
             "resource \\\"users\\\" in API group \\\"\\\" at the cluster scope"),
         "does not admit site:hq/alice"},
        {STATUS_JSON("pods \\\"a\\\" is forbidden: exceeded quota: small"), NULL},
        /* No hint may contain text that a shell or tuttictl would interpret. */
        {ALICE_CANNOT("get path \\\"/x;reboot\\\""), NULL},
        {ALICE_CANNOT("get resource \\\"a$(reboot)\\\" in API group \\\"\\\""), NULL},
        {ALICE_CANNOT("get resource \\\"pods/`reboot`\\\" in API group \\\"\\\""), NULL},
        {ALICE_CANNOT(
             "get resource \\\"pods\\\" in API group \\\"\\\" in the namespace \\\"a|b\\\""),
         NULL},
        {ALICE_CANNOT("get resource \\\"--server\\\" in API group \\\"\\\""), NULL},
        {"not JSON", NULL},
    };
    char user[] = "site:hq/alice";
    const struct site_request request = {.user = user};
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        TT_AUTO_BUF struct tt_buf text;
        tt_buf_init(&text, 1024);
        bool is_known = site_request_hint(&request, tt_str_c(cases[i].rejection), &text);
        assert_int_equal(is_known, cases[i].hint != NULL);
        if (is_known && strstr(text.ptr, cases[i].hint) == NULL) {
            fail_msg("%s", text.ptr);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(mutating_request_describes_its_body),
        cmocka_unit_test(hub_user_is_prefixed),
        cmocka_unit_test(stream_and_cancel_requests_are_parsed),
        cmocka_unit_test(forbidden_response_yields_permission_hint),
        cmocka_unit_test(malformed_and_header_injecting_requests_are_rejected),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
