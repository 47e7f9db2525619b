/* Tests that an upgrade is finalized to the highest feature level that all members support, and
 * only when all are reachable. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "api/routes/finalize_upgrade.h"

static struct tt_cluster_status three_members(void)
{
    return (struct tt_cluster_status){.state = TT_STATE_LEADER,
                                      .feature_level = 3,
                                      .member_count = 3,
                                      .members = {{.reachable = true, .feature_level = 5},
                                                  {.reachable = true, .feature_level = 4},
                                                  {.reachable = true, .feature_level = 5}}};
}

static void oldest_member_determines_level(void **state)
{
    (void)state;
    struct tt_cluster_status status = three_members();
    uint32_t level = 0;
    assert_int_equal(api_upgrade_level(&status, &level, NULL), TT_OK);
    assert_int_equal(level, 4);
}

static void unreachable_member_blocks_finalization(void **state)
{
    (void)state;
    struct tt_cluster_status status = three_members();
    uint32_t level = 0;
    status.members[2].reachable = false;
    assert_int_equal(api_upgrade_level(&status, &level, NULL), TT_EUNAVAILABLE);
    status = three_members();
    status.members[1].feature_level = 0;
    assert_int_equal(api_upgrade_level(&status, &level, NULL), TT_EUNAVAILABLE);
}

static void only_the_leader_finalizes(void **state)
{
    (void)state;
    struct tt_cluster_status status = three_members();
    uint32_t level = 0;
    status.state = TT_STATE_FOLLOWER;
    assert_int_equal(api_upgrade_level(&status, &level, NULL), TT_ENOTLEADER);
}

static void level_never_decreases(void **state)
{
    (void)state;
    struct tt_cluster_status status = three_members();
    uint32_t level = 0;
    status.members[0].feature_level = 2;
    assert_int_equal(api_upgrade_level(&status, &level, NULL), TT_EUNAVAILABLE);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(oldest_member_determines_level),
        cmocka_unit_test(unreachable_member_blocks_finalization),
        cmocka_unit_test(only_the_leader_finalizes),
        cmocka_unit_test(level_never_decreases),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
