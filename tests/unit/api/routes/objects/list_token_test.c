#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "api/routes/objects/list_token.h"

#define PREFIX TT_STR("o/core/pods/shop/")

static int setup(void **state)
{
    *state = tt_arena_new(4096, 1 << 20);
    return 0;
}

static int teardown(void **state)
{
    tt_arena_free(*state);
    return 0;
}

static void token_round_trips(void **state)
{
    struct api_list_token token = {4711, 12, TT_STR("o/core/pods/shop/web-1")};
    struct api_list_token decoded;
    struct tt_str text;
    assert_int_equal(api_list_token_encode(*state, &token, PREFIX, &text, NULL), TT_OK);
    assert_true(memchr(text.ptr, '=', text.len) == NULL && memchr(text.ptr, '/', text.len) == NULL);
    assert_int_equal(api_list_token_decode(*state, text, PREFIX, &decoded, NULL), TT_OK);
    assert_true(decoded.revision == 4711 && decoded.remaining == 12 &&
                tt_str_eq(decoded.key, token.key));
}

static void foreign_token_cannot_escape_list_prefix(void **state)
{
    struct api_list_token token = {1, 0, TT_STR("o/core/pods/shop/web-1")};
    struct api_list_token decoded;
    struct tt_str text;
    struct tt_str other = TT_STR("o/core/secrets/other/");
    assert_int_equal(api_list_token_encode(*state, &token, PREFIX, &text, NULL), TT_OK);
    assert_int_equal(api_list_token_decode(*state, text, other, &decoded, NULL), TT_OK);
    assert_true(tt_str_starts(decoded.key, other));
}

static void malformed_tokens_are_rejected(void **state)
{
    /* The last three decode to "2 x 1 a", "2 1 x a" and "2 1 1 ". */
    static const char *const texts[] = {"",           "!",          "MQ",      "YWJj",
                                        "MiB4IDEgYQ", "MiAxIHggYQ", "MiAxIDEg"};
    struct api_list_token decoded;
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        assert_int_equal(api_list_token_decode(*state, tt_str_c(texts[i]), PREFIX, &decoded, NULL),
                         TT_EBADREQUEST);
    }
    char large[4096];
    memset(large, 'A', sizeof large);
    assert_int_equal(
        api_list_token_decode(*state, tt_str(large, sizeof large), PREFIX, &decoded, NULL),
        TT_EBADREQUEST);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(token_round_trips),
        TEST(foreign_token_cannot_escape_list_prefix),
        TEST(malformed_tokens_are_rejected),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
