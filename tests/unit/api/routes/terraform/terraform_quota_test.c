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
    assert_int_equal(terraform_usage_read(&admission, &quota, NULL), TT_OK);
    assert_int_equal(quota.stored, 2 * (sizeof revision - 1));
    assert_int_equal(quota.reserved, TERRAFORM_PACKED_SIZE_MAX);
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
        const struct terraform_usage quota = {cases[i].stored * MIB, cases[i].reserved * MIB};
        uint64_t growth = cases[i].growth * MIB;
        assert_int_equal(terraform_usage_check(&quota, true, growth, NULL),
                         cases[i].allows_new ? TT_OK : TT_ENOSPACE);
        assert_int_equal(terraform_usage_check(&quota, false, growth, NULL),
                         cases[i].allows_existing ? TT_OK : TT_ENOSPACE);
        assert_int_equal(terraform_usage_revisions(&quota), cases[i].revisions);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(lock_reserves_space),
        cmocka_unit_test(new_states_hit_quota_before_existing_ones),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
