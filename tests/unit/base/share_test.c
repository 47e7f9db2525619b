/* Tests that a tenant that takes all it can leaves room for the next. */
#include "base/share.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

static size_t take_all(struct tt_share_pool *pool, const char *tenant, struct tt_share **ret_share)
{
    size_t count = 0;
    for (; tt_share_has_room(pool, tt_str_c(tenant)); count++) {
        *ret_share = tt_share_take(pool, tt_str_c(tenant));
        assert_non_null(*ret_share);
    }
    assert_null(tt_share_take(pool, tt_str_c(tenant)));
    return count;
}

static void each_tenant_leaves_a_quarter(void **state)
{
    struct tt_share_pool *pool = tt_share_pool_new(64);
    struct tt_share *first = NULL, *other = NULL;
    (void)state;
    assert_int_equal(take_all(pool, "a", &first), 48);
    assert_int_equal(take_all(pool, "b", &other), 12);
    assert_int_equal(take_all(pool, "", &other), 3);
    for (size_t i = 0; i < 48; i++) {
        tt_share_release(first);
    }
    assert_int_equal(take_all(pool, "a", &first), 36);
    assert_false(tt_share_fits(1, 65, 64));
    tt_share_pool_free(pool);
}

static void a_claim_grows_within_the_share_and_always_shrinks(void **state)
{
    struct tt_share_pool *pool = tt_share_pool_new(64);
    struct tt_share_claim first = {0}, second = {0}, other = {0};
    (void)state;
    assert_true(tt_share_claim(pool, TT_STR("a"), 40, &first));
    assert_false(tt_share_claim(pool, TT_STR("a"), 9, &second));
    assert_true(tt_share_claim(pool, TT_STR("a"), 8, &second));
    assert_true(tt_share_claim(pool, TT_STR("b"), 12, &other));
    assert_false(tt_share_claim(pool, TT_STR("a"), 41, &first));
    assert_true(tt_share_claim(pool, TT_STR("a"), 39, &first));
    assert_true(tt_share_claim(pool, TT_STR("a"), 0, &second));
    tt_share_unclaim(&second);
    tt_share_unclaim(&first);
    assert_true(tt_share_claim(pool, TT_STR("b"), 48, &other));
    tt_share_unclaim(&other);
    tt_share_pool_free(pool);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_tenant_leaves_a_quarter),
        cmocka_unit_test(a_claim_grows_within_the_share_and_always_shrinks)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
