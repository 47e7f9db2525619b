/* Tests the token buckets of the write rate. */
#include "tests/unit/store/store_support.h"

#include "store/write_rate.h"

enum { RATE = 1000000, START_MS = 5000, BURST = RATE / 1000 * TT_WRITE_BURST_MS };

struct fixture {
    struct tt_store *store;
    struct tt_version *version;
};

static int setup(void **state)
{
    struct fixture *f = TT_NEW(struct fixture);
    f->store = tt_store_new();
    f->version = tt_store_version(f->store);
    *state = f;
    return 0;
}

static int teardown(void **state)
{
    struct fixture *f = *state;
    tt_version_unref(f->version);
    tt_store_free(f->store);
    tt_free(f);
    return 0;
}

/* Charges the account, and returns its wait. */
static uint64_t charge(const struct fixture *f, uint64_t account, uint64_t bytes, uint64_t now_ms)
{
    tt_write_rate_charge(f->version, (struct tt_write_charge){account, bytes, RATE, now_ms});
    return tt_write_rate_wait_ms(f->version, account, now_ms);
}

static void small_writes_beyond_the_burst_delay_only_their_account(void **state)
{
    const struct fixture *f = *state;
    assert_int_equal(charge(f, 1, BURST, START_MS), 0);
    for (unsigned i = 0; i < 100; i++) {
        (void)charge(f, 1, 100, START_MS);
    }
    assert_int_equal(charge(f, 1, 0, START_MS), 10);
    assert_int_equal(charge(f, 2, 100, START_MS), 0);
    assert_int_equal(charge(f, 1, 0, START_MS + 10), 0);
}

static void credit_and_debt_are_bounded(void **state)
{
    const struct fixture *f = *state;
    assert_int_equal(charge(f, 1, (uint64_t)BURST * 100, START_MS), TT_WRITE_WAIT_MS_MAX);
    assert_int_equal(charge(f, 1, BURST + RATE, START_MS + 3600000), 1000);
}

static void full_table_drops_only_full_buckets(void **state)
{
    const struct fixture *f = *state;
    assert_int_equal(charge(f, 1, BURST + RATE, START_MS), 1000);
    for (uint64_t account = 2; account < 5000; account++) {
        assert_int_equal(charge(f, account, 100, START_MS + (account > 4000)), 0);
    }
    assert_int_equal(charge(f, 1, 0, START_MS + 1), 999);
    assert_int_equal(charge(f, 5000, BURST + RATE, START_MS + 1), 1000);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(small_writes_beyond_the_burst_delay_only_their_account,
                                        setup, teardown),
        cmocka_unit_test_setup_teardown(credit_and_debt_are_bounded, setup, teardown),
        cmocka_unit_test_setup_teardown(full_table_drops_only_full_buckets, setup, teardown),
    };
    return cmocka_run_group_tests_name("store/write_rate", tests, NULL, NULL);
}
