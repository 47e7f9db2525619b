/* Tests parsing of requests from the hub. A hub user is never mapped to a user of the site's
 * cluster. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "agent/site/request.h"

static void a_user_of_home_stays_one(void **state)
{
    (void)state;
    struct question question;
    struct tt_err err;
    tt_err_init(&err);
    assert_int_equal(question_parse(TT_STR("{\"id\":7,\"user\":\"alice\",\"groups\":[\"tutti:"
                                           "admins\"],\"path\":\"/api/v1/pods?limit=1\","
                                           "\"accept\":\"\"}"),
                                    "hq", &question, &err),
                     TT_OK);
    assert_int_equal(question.id, 7);
    assert_string_equal(question.user, "site:hq/alice");
    assert_string_equal(question.group, "site:hq");
    assert_string_equal(question.path, "/api/v1/pods?limit=1");
    assert_null(question.accept);
    question_fini(&question);
}

static void what_would_break_out_of_a_header_is_refused(void **state)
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
        struct question question;
        struct tt_err err;
        tt_err_init(&err);
        if (question_parse(tt_str_c(texts[i]), "hq", &question, &err) == TT_OK) {
            fail_msg("taken: %s", texts[i]);
        }
    }
}

static void what_goes_on_says_so(void **state)
{
    (void)state;
    struct question question;
    struct tt_err err;
    tt_err_init(&err);
    assert_int_equal(
        question_parse(TT_STR("{\"id\":8,\"user\":\"alice\",\"path\":\"/exec\",\"accept\":\"\","
                              "\"stream\":true,\"upgrade\":\"SPDY/3.1\",\"method\":\"POST\","
                              "\"header\":\"x-stream-protocol-version: v4.channel.k8s.io\\n\"}"),
                       "hq", &question, &err),
        TT_OK);
    assert_true(question.is_stream && question.is_post && !question.is_gone);
    assert_string_equal(question.upgrade, "SPDY/3.1");
    question_fini(&question);
    assert_int_equal(question_parse(TT_STR("{\"id\":8,\"gone\":true}"), "hq", &question, &err),
                     TT_OK);
    assert_true(question.is_gone && question.id == 8);
    question_fini(&question);
}

static void a_change_says_what_it_brings(void **state)
{
    (void)state;
    struct question question;
    struct tt_err err;
    tt_err_init(&err);
    assert_int_equal(question_parse(TT_STR("{\"id\":9,\"user\":\"alice\",\"path\":\"/api\","
                                           "\"accept\":\"\",\"method\":\"PATCH\",\"type\":"
                                           "\"application/apply-patch+yaml\",\"key\":\"\","
                                           "\"size\":12}"),
                                    "hq", &question, &err),
                     TT_OK);
    assert_true(question.is_change && !question.is_stream && question.size == 12);
    assert_string_equal(question.method, "PATCH");
    assert_string_equal(question.type, "application/apply-patch+yaml");
    assert_null(question.key);
    question_fini(&question);
    assert_int_equal(question_parse(TT_STR("{\"id\":9,\"user\":\"alice\",\"path\":\"/api\","
                                           "\"method\":\"GET\"}"),
                                    "hq", &question, &err),
                     TT_OK);
    assert_false(question.is_change);
    question_fini(&question);
}

#define REFUSED(text)  "{\"kind\":\"Status\",\"message\":\"" text "\"}"
#define OF_ALICE(text) REFUSED("x is forbidden: User \\\"site:hq/alice\\\" cannot " text)

static void who_lacks_a_right_hears_how_to_get_it(void **state)
{
    (void)state;
    static const struct {
        const char *refusal; /* response of the site's API */
        const char *advice;  /* substring of the hint; NULL for no hint */
    } cases[] = {
        {OF_ALICE("patch resource \\\"deployments/scale\\\" in API group \\\"apps\\\" in the "
                  "namespace \\\"shop\\\""),
         "tuttictl why --can site:hq/alice patch deployments --subresource=scale -n shop"},
        {OF_ALICE("get resource \\\"nodes\\\" in API group \\\"\\\" at the cluster scope"),
         "tuttictl why --can site:hq/alice get nodes"},
        {OF_ALICE("get path \\\"/metrics\\\""), "tuttictl why --can site:hq/alice get /metrics"},
        {REFUSED("users \\\"site:hq/alice\\\" is forbidden: User \\\"site\\\" cannot impersonate "
                 "resource \\\"users\\\" in API group \\\"\\\" at the cluster scope"),
         "has not let site:hq/alice in"},
        {REFUSED("pods \\\"a\\\" is forbidden: exceeded quota: small"), NULL},
        /* No hint may contain text that a shell or tuttictl would interpret. */
        {OF_ALICE("get path \\\"/x;reboot\\\""), NULL},
        {OF_ALICE("get resource \\\"a$(reboot)\\\" in API group \\\"\\\""), NULL},
        {OF_ALICE("get resource \\\"pods/`reboot`\\\" in API group \\\"\\\""), NULL},
        {OF_ALICE("get resource \\\"pods\\\" in API group \\\"\\\" in the namespace \\\"a|b\\\""),
         NULL},
        {OF_ALICE("get resource \\\"--server\\\" in API group \\\"\\\""), NULL},
        {"not JSON", NULL},
    };
    char user[] = "site:hq/alice";
    const struct question question = {.user = user};
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        TT_AUTO_BUF struct tt_buf text;
        tt_buf_init(&text, 1024);
        bool is_known = question_advise(&question, tt_str_c(cases[i].refusal), &text);
        assert_int_equal(is_known, cases[i].advice != NULL);
        if (is_known && strstr(text.ptr, cases[i].advice) == NULL) {
            fail_msg("%s", text.ptr);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_change_says_what_it_brings),
        cmocka_unit_test(a_user_of_home_stays_one),
        cmocka_unit_test(what_goes_on_says_so),
        cmocka_unit_test(who_lacks_a_right_hears_how_to_get_it),
        cmocka_unit_test(what_would_break_out_of_a_header_is_refused),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
