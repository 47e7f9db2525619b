/* Tests the total storage quota for Terraform states, and that a lock reserves space. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "api/routes/terraform/terraform_quota.h"
#include "api/routes/terraform/terraform_text.h"
#include "tests/support/store_fixture.h"

#define STATES    "o/infra.tutti.dev/terraformstates/"
#define REVISIONS "o/infra.tutti.dev/terraformstaterevisions/"

enum { MIB = 1 << 20 };

static void lock_reserves_space(void **state)
{
    static const char revision[] = "{\"metadata\":{\"name\":\"web-1\"},\"content\":\"AAAA\"}";
    struct store_fixture f;
    struct terraform_usage quota;
    (void)state;
    store_fixture_init(&f);
    (void)store_fixture_put(&f, STATES "shop/free",
                            "{\"metadata\":{\"name\":\"free\"},\"status\":{\"serial\":1,"
                            "\"writer\":\"\\\"lock\\\":{\"}}");
    (void)store_fixture_put(&f, STATES "shop/web",
                            "{\"metadata\":{\"name\":\"web\"},\"status\":{\"serial\":1,"
                            "\"lock\":{\"id\":\"x\"}}}");
    (void)store_fixture_put(&f, REVISIONS "shop/web-1", revision);
    (void)store_fixture_put(&f, REVISIONS "test/web-1", revision);
    struct tt_admission admission = {.version = tt_store_version(f.store)};
    assert_int_equal(terraform_usage_read(&admission, TT_STR("test"), &quota, NULL), TT_OK);
    assert_int_equal(quota.stored, 2 * (sizeof revision - 1));
    assert_int_equal(quota.reserved, TERRAFORM_PACKED_SIZE_MAX);
    assert_int_equal(quota.ns_stored, sizeof revision - 1);
    assert_int_equal(quota.ns_reserved, 0);
    tt_version_unref(admission.version);
    store_fixture_fini(&f);
}

static void new_states_hit_quota_before_existing_ones(void **state)
{
    static const struct {
        uint64_t stored, reserved, growth; /* MiB */
        bool allows_new, allows_existing;  /* whether a new or existing state may be written */
        size_t revisions;                  /* revisions kept per state */
    } cases[] = {
        {0, 0, 1, true, true, 10},    {200, 55, 1, true, true, 10},  {200, 56, 1, false, true, 10},
        {256, 0, 1, false, true, 1},  {300, 211, 1, false, true, 1}, {300, 212, 1, false, false, 1},
        {600, 0, 1, false, false, 1}, {600, 100, 0, true, true, 1},
    };
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        const struct terraform_usage quota = {.stored = cases[i].stored * MIB,
                                              .reserved = cases[i].reserved * MIB,
                                              .ns_stored = 8 * MIB,
                                              .ns_limit = TERRAFORM_NAMESPACE_SIZE_MAX};
        uint64_t growth = cases[i].growth * MIB;
        assert_int_equal(terraform_usage_check(&quota, true, growth, NULL),
                         cases[i].allows_new ? TT_OK : TT_ENOSPACE);
        assert_int_equal(terraform_usage_check(&quota, false, growth, NULL),
                         cases[i].allows_existing ? TT_OK : TT_ENOSPACE);
        assert_int_equal(terraform_usage_revisions(&quota), cases[i].revisions);
    }
}

static void namespace_reaches_its_limit_before_the_cluster(void **state)
{
    struct terraform_usage usage = {
        .stored = 96 * MIB, .ns_stored = 96 * MIB, .ns_limit = TERRAFORM_NAMESPACE_SIZE_MAX};
    (void)state;
    assert_int_equal(terraform_usage_check(&usage, true, 1, NULL), TT_ENOSPACE);
    assert_int_equal(terraform_usage_check(&usage, false, 32 * MIB, NULL), TT_OK);
    assert_int_equal(terraform_usage_check(&usage, false, 33 * MIB, NULL), TT_ENOSPACE);
    assert_int_equal(terraform_usage_revisions(&usage), 1);
    usage.ns_reserved = 66 * TERRAFORM_PACKED_SIZE_MAX;
    assert_int_equal(terraform_usage_check_lock(&usage, NULL), TT_OK);
    usage.ns_reserved += TERRAFORM_PACKED_SIZE_MAX;
    assert_int_equal(terraform_usage_check_lock(&usage, NULL), TT_ENOSPACE);
    assert_int_equal(terraform_usage_check(&usage, false, 0, NULL), TT_OK);
}

static void small_namespace_keeps_its_history_above_the_soft_limit(void **state)
{
    struct terraform_usage usage = {
        .stored = 383 * MIB, .ns_stored = 7 * MIB, .ns_limit = TERRAFORM_NAMESPACE_SIZE_MAX};
    (void)state;
    assert_int_equal(terraform_usage_revisions(&usage), TERRAFORM_REVISIONS_MAX);
    usage.stored += MIB;
    assert_int_equal(terraform_usage_revisions(&usage), 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(namespace_reaches_its_limit_before_the_cluster),
        cmocka_unit_test(lock_reserves_space),
        cmocka_unit_test(small_namespace_keeps_its_history_above_the_soft_limit),
        cmocka_unit_test(new_states_hit_quota_before_existing_ones),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
