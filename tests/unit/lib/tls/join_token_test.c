/* Tests the format and verification of join tokens. */
#include "lib/tls/join_token.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

static const char PIN[] = "00112233445566778899aabbccddeeff00112233445566778899aabbccddeeff";
enum { NOW = 1000000, LATER = NOW + 3600000 };

static void create_token(struct tt_join_token *token, struct tt_join_token_stored *stored,
                         const char *name)
{
    assert_int_equal(tt_join_token_new(TT_IDENTITY_AGENT, PIN, token, NULL), 0);
    assert_int_equal(tt_join_token_store(token, LATER, name, stored, NULL), 0);
}

static void token_round_trips(void **state)
{
    (void)state;
    struct tt_join_token token;
    struct tt_join_token back;
    struct tt_join_token_stored stored;
    struct tt_join_token_stored stored_back;
    char text[TT_JOIN_TEXT_SIZE];
    char stored_text[TT_JOIN_STORED_SIZE];
    create_token(&token, &stored, "node-1");
    tt_join_token_format(&token, text);
    tt_join_stored_format(&stored, stored_text);
    assert_memory_equal(text, "tutti1.agent.", 13);
    assert_int_equal(tt_join_token_parse(tt_str_c(text), &back, NULL), 0);
    assert_int_equal(tt_join_stored_parse(tt_str_c(stored_text), &stored_back, NULL), 0);
    assert_string_equal(back.ca_sha256, PIN);
    assert_string_equal(stored_back.name, "node-1");
    assert_int_equal(stored_back.expires_ms, LATER);
    assert_int_equal(tt_join_token_verify(&back, &stored_back, TT_STR("node-1"), NOW, NULL), 0);
    tt_join_token_wipe(&token);
    assert_int_equal(token.secret[0] | token.secret[31], 0);
}

static void only_named_server_token_grants_keys(void **state)
{
    (void)state;
    struct tt_join_token token;
    struct tt_join_token_stored stored;
    struct tt_join_token_stored back;
    char text[TT_JOIN_STORED_SIZE];
    assert_int_equal(tt_join_token_new(TT_IDENTITY_SERVER, PIN, &token, NULL), 0);
    assert_int_equal(tt_join_token_store(&token, LATER, "s.4", &stored, NULL), 0);
    tt_join_stored_format(&stored, text);
    assert_int_equal(tt_join_stored_parse(tt_str_c(text), &back, NULL), 0);
    assert_false(back.with_keys);
    stored.with_keys = true;
    tt_join_stored_format(&stored, text);
    assert_int_equal(tt_join_stored_parse(tt_str_c(text), &back, NULL), 0);
    assert_true(back.with_keys);
    assert_string_equal(back.name, "s.4");
    stored.name[0] = '\0';
    tt_join_stored_format(&stored, text);
    assert_int_equal(tt_join_stored_parse(tt_str_c(text), &back, NULL), TT_ECORRUPT);
    create_token(&token, &stored, "node-1");
    stored.with_keys = true;
    tt_join_stored_format(&stored, text);
    assert_int_equal(tt_join_stored_parse(tt_str_c(text), &back, NULL), TT_ECORRUPT);
}

static void the_stored_form_does_not_hold_the_secret(void **state)
{
    (void)state;
    struct tt_join_token token;
    struct tt_join_token_stored stored;
    char text[TT_JOIN_TEXT_SIZE];
    char stored_text[TT_JOIN_STORED_SIZE];
    char secret[2 * TT_JOIN_SECRET_SIZE + 1];
    create_token(&token, &stored, NULL);
    tt_join_token_format(&token, text);
    tt_join_stored_format(&stored, stored_text);
    (void)tt_hex_encode(token.secret, sizeof token.secret, secret);
    assert_non_null(strstr(text, secret));
    assert_null(strstr(stored_text, secret));
}

static void wrong_secret_role_or_id_is_rejected(void **state)
{
    (void)state;
    struct tt_join_token token;
    struct tt_join_token_stored stored;
    create_token(&token, &stored, NULL);
    struct tt_join_token wrong = token;
    wrong.secret[31] ^= 1;
    assert_int_equal(tt_join_token_verify(&wrong, &stored, TT_STR("n"), NOW, NULL),
                     TT_EUNAUTHORIZED);
    wrong = token;
    wrong.role = TT_IDENTITY_SERVER;
    assert_int_equal(tt_join_token_verify(&wrong, &stored, TT_STR("n"), NOW, NULL),
                     TT_EUNAUTHORIZED);
    wrong = token;
    wrong.id[0] = wrong.id[0] == '0' ? '1' : '0';
    assert_int_equal(tt_join_token_verify(&wrong, &stored, TT_STR("n"), NOW, NULL),
                     TT_EUNAUTHORIZED);
    assert_int_equal(tt_join_token_verify(&token, &stored, TT_STR("n"), NOW, NULL), 0);
}

static void expired_token_is_rejected(void **state)
{
    (void)state;
    struct tt_join_token token;
    struct tt_join_token_stored stored;
    create_token(&token, &stored, NULL);
    assert_int_equal(tt_join_token_verify(&token, &stored, TT_STR("n"), LATER - 1, NULL), 0);
    assert_int_equal(tt_join_token_verify(&token, &stored, TT_STR("n"), LATER, NULL),
                     TT_EUNAUTHORIZED);
}

static void a_bound_token_is_for_its_name_only(void **state)
{
    (void)state;
    struct tt_join_token token;
    struct tt_join_token_stored stored;
    create_token(&token, &stored, "node-1");
    assert_int_equal(tt_join_token_verify(&token, &stored, TT_STR("node-2"), NOW, NULL),
                     TT_EUNAUTHORIZED);
    create_token(&token, &stored, NULL);
    assert_int_equal(tt_join_token_verify(&token, &stored, TT_STR("no/de"), NOW, NULL),
                     TT_EUNAUTHORIZED);
}

static void malformed_tokens_are_rejected_and_never_quoted(void **state)
{
    (void)state;
    struct tt_join_token token;
    struct tt_join_token_stored stored;
    char text[TT_JOIN_TEXT_SIZE];
    create_token(&token, &stored, NULL);
    tt_join_token_format(&token, text);
    size_t len = strlen(text);
    for (size_t cut = 0; cut < len; cut++) { /* every prefix */
        struct tt_join_token back;
        struct tt_err err;
        char message[512];
        tt_err_init(&err);
        assert_int_equal(tt_join_token_parse(tt_str(text, cut), &back, &err), TT_EUNAUTHORIZED);
        (void)tt_err_format(&err, message, sizeof message);
        assert_null(strstr(message, token.id));
    }
    static const char *const bad[] = {"", "tutti2.agent.x.y.z", "tutti1.user.0011223344556677.a.b",
                                      "tutti1.agent", "....."};
    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++) {
        assert_int_equal(tt_join_token_parse(tt_str_c(bad[i]), &token, NULL), TT_EUNAUTHORIZED);
        assert_int_equal(tt_join_stored_parse(tt_str_c(bad[i]), &stored, NULL), TT_ECORRUPT);
    }
}

static void a_token_requires_a_role_and_a_ca(void **state)
{
    (void)state;
    struct tt_join_token token;
    assert_int_equal(tt_join_token_new(TT_IDENTITY_NONE, PIN, &token, NULL), TT_EINVALID);
    assert_int_equal(tt_join_token_new(TT_IDENTITY_AGENT, "abc", &token, NULL), TT_EINVALID);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(token_round_trips),
        cmocka_unit_test(only_named_server_token_grants_keys),
        cmocka_unit_test(the_stored_form_does_not_hold_the_secret),
        cmocka_unit_test(wrong_secret_role_or_id_is_rejected),
        cmocka_unit_test(expired_token_is_rejected),
        cmocka_unit_test(a_bound_token_is_for_its_name_only),
        cmocka_unit_test(malformed_tokens_are_rejected_and_never_quoted),
        cmocka_unit_test(a_token_requires_a_role_and_a_ca),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
