/* Tests which cluster IDs supersede which. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "raft/storage/fence.h"

#define FIRST "0123abcd-4567-8fff-89ab-0123456789ab" /* a hash that resembles version 8 */

static bool supersedes(const char *newer, const char *older)
{
    return tt_cluster_id_supersedes(tt_str_c(newer), tt_str_c(older));
}

static void only_later_recoveries_supersede(void **state)
{
    (void)state;
    char second[] = FIRST, sibling[] = FIRST, third[sizeof FIRST];
    tt_cluster_id_advance(second);
    tt_cluster_id_advance(sibling);
    memcpy(third, second, sizeof third);
    tt_cluster_id_advance(third);
    assert_true(supersedes(second, FIRST));
    assert_true(supersedes(third, FIRST));
    assert_true(supersedes(third, sibling));
    assert_string_not_equal(second, sibling);
    assert_false(supersedes(second, sibling));
    assert_false(supersedes(second, second));
    assert_false(supersedes(second, third));
    assert_false(supersedes(FIRST, second));
}

static void other_clusters_are_not_superseded(void **state)
{
    (void)state;
    char second[] = FIRST;
    tt_cluster_id_advance(second);
    assert_false(supersedes(second, "ffffabcd-4567-4fff-89ab-0123456789ab"));
    assert_false(supersedes(second, ""));
    assert_false(supersedes("", FIRST));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_later_recoveries_supersede),
        cmocka_unit_test(other_clusters_are_not_superseded),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
