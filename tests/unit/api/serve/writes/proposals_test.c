/* Tests the window that limits an account's proposals. */
#include "api/serve/writes/proposals.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/cpu_share.h"

enum { COUNT = 64, TENANT = 1, OTHER = 3, DEADLINE_MS = 1000 };

static int enter(struct api_windows *windows, struct api_proposal *proposal, uint64_t account,
                 struct tt_bytes *command)
{
    *proposal = (struct api_proposal){.account = account,
                                      .op = {.command = command, .deadline_ms = DEADLINE_MS}};
    return api_window_enter(windows, proposal, 0);
}

static void large_proposals_of_an_account_wait_in_order(void **state)
{
    struct api_windows *windows = api_windows_new();
    TT_AUTO_FREE struct api_proposal *all = tt_xcalloc(COUNT, sizeof *all);
    struct tt_bytes large = {.size = API_WINDOW_SIZE - API_PROPOSAL_OVERHEAD},
                    small = {.size = 100};
    struct api_proposal other;
    struct tt_list ready;
    (void)state;
    tt_list_init(&ready);
    assert_int_equal(enter(windows, &all[0], TENANT, &large), TT_OK);
    size_t count = 1;
    int r;
    while ((r = enter(windows, &all[count], TENANT, &large)) == TT_EPENDING) {
        assert_true(++count < COUNT);
    }
    assert_int_equal(r, TT_EBUSY);
    assert_int_equal(count - 1, API_HELD_SIZE_MAX / API_WINDOW_SIZE * 3 / 4);
    api_window_leave(windows, &all[count], &ready); /* it was rejected, and frees no room */

    assert_int_equal(enter(windows, &other, TENANT, &small), TT_OK);
    api_window_leave(windows, &other, &ready);
    assert_int_equal(enter(windows, &other, TT_CPU_EXEMPT, &large), TT_OK);
    assert_int_equal(enter(windows, &other, OTHER, &large), TT_OK);
    api_window_leave(windows, &other, &ready);

    for (size_t i = 1; i < count; i++) {
        assert_true(tt_list_empty(&ready));
        api_window_leave(windows, &all[i - 1], &ready);
        assert_ptr_equal(tt_list_pop_front(&ready), &all[i].link);
        assert_int_equal(api_window_enter(windows, &all[i], 0), TT_OK);
    }
    api_window_leave(windows, &all[count - 1], &ready);
    assert_int_equal(enter(windows, &all[0], TENANT, &large), TT_OK);
    api_window_leave(windows, &all[0], &ready);
    api_windows_free(windows);
}

static void small_proposals_are_held_until_their_deadline(void **state)
{
    enum { FITTING = API_WINDOW_SIZE / 1024 };
    struct api_windows *windows = api_windows_new();
    TT_AUTO_FREE struct api_proposal *all = tt_xcalloc(FITTING, sizeof *all);
    struct tt_bytes small = {.size = 1024 - API_PROPOSAL_OVERHEAD};
    struct api_proposal held,
        record = {.account = TENANT, .op.command = &small, .is_bookkeeping = true};
    struct tt_list ready;
    (void)state;
    tt_list_init(&ready);
    for (size_t i = 0; i < FITTING; i++) {
        assert_int_equal(enter(windows, &all[i], TENANT, &small), TT_OK);
    }
    assert_int_equal(enter(windows, &held, TENANT, &small), TT_EPENDING);
    assert_int_equal(api_window_enter(windows, &record, 0), TT_OK);
    api_windows_expire(windows, DEADLINE_MS - 1, &ready);
    assert_true(tt_list_empty(&ready));
    api_windows_expire(windows, DEADLINE_MS, &ready);
    assert_ptr_equal(tt_list_pop_front(&ready), &held.link);
    assert_int_equal(api_window_enter(windows, &held, DEADLINE_MS), TT_EBUSY);
    api_window_leave(windows, &held, &ready);
    for (size_t i = 0; i < FITTING; i++) {
        api_window_leave(windows, &all[i], &ready);
    }
    api_windows_free(windows);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(large_proposals_of_an_account_wait_in_order),
        cmocka_unit_test(small_proposals_are_held_until_their_deadline),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
