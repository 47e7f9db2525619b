/* Tests that an upgrade is finalized to the highest feature level that all members support, and
 * only when all are reachable. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "api/routes/finalize_upgrade.h"

static struct tt_cluster_status three(void)
{
    return (struct tt_cluster_status){.state = TT_STATE_LEADER,
                                      .feature_level = 3,
                                      .member_count = 3,
                                      .members = {{.reachable = true, .feature_level = 5},
                                                  {.reachable = true, .feature_level = 4},
                                                  {.reachable = true, .feature_level = 5}}};
}

static void the_oldest_program_decides(void **state)
{
    (void)state;
    struct tt_cluster_status status = three();
    uint32_t level = 0;
    assert_int_equal(api_raise_level(&status, &level, NULL), TT_OK);
    assert_int_equal(level, 4);
}

static void a_member_that_is_away_may_come_back_with_any_program(void **state)
{
    (void)state;
    struct tt_cluster_status status = three();
    uint32_t level = 0;
    status.members[2].reachable = false;
    assert_int_equal(api_raise_level(&status, &level, NULL), TT_EUNAVAILABLE);
    status = three();
    status.members[1].feature_level = 0;
    assert_int_equal(api_raise_level(&status, &level, NULL), TT_EUNAVAILABLE);
}

static void only_the_leader_raises(void **state)
{
    (void)state;
    struct tt_cluster_status status = three();
    uint32_t level = 0;
    status.state = TT_STATE_FOLLOWER;
    assert_int_equal(api_raise_level(&status, &level, NULL), TT_ENOTLEADER);
}

static void a_level_never_falls(void **state)
{
    (void)state;
    struct tt_cluster_status status = three();
    uint32_t level = 0;
    status.members[0].feature_level = 2;
    assert_int_equal(api_raise_level(&status, &level, NULL), TT_EUNAVAILABLE);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_oldest_program_decides),
        cmocka_unit_test(a_member_that_is_away_may_come_back_with_any_program),
        cmocka_unit_test(only_the_leader_raises),
        cmocka_unit_test(a_level_never_falls),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
