/* Tests how effectors read Secrets when the call's arena is small. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "reconciler/engine/effects/effects.h"
#include "tests/support/store_fixture.h"

static int read_key(const struct store_fixture *fixture, const char *entry, size_t room)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(1 << 10, room);
    const struct tt_effects_config config = {.store = fixture->store};
    struct tt_effect_call call = {.arena = arena, .config = &config};
    struct tt_str value = TT_STR("");
    int r = tt_effect_secret(&call, TT_STR("shop"), TT_STR("s"), tt_str_c(entry), &value, NULL);
    assert_true(r != TT_OK || tt_str_eq_c(value, "abc"));
    return r;
}

/* Effectors use a default for an optional key that is not found. */
static void a_full_arena_does_not_hide_a_key(void **state)
{
    (void)state;
    struct store_fixture fixture;
    TT_AUTO_FREE char *json = tt_xasprintf("{\"metadata\":{\"name\":\"s\"},"
                                           "\"data\":{\"small\":\"YWJj\",\"large\":\"%0*d\"}}",
                                           64 << 10, 0);
    store_fixture_init(&fixture);
    (void)store_fixture_put(&fixture, "o/core/secrets/shop/s", json);
    assert_int_equal(read_key(&fixture, "large", 1 << 10), TT_ETOOLARGE);
    assert_int_equal(read_key(&fixture, "small", 1 << 10), TT_OK);
    assert_int_equal(read_key(&fixture, "absent", 1 << 10), TT_ENOTFOUND);
    store_fixture_fini(&fixture);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(a_full_arena_does_not_hide_a_key)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
