/* Tests parsing of Terraform state headers, and that packing a state is lossless. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "api/routes/features.h"
#include "api/routes/terraform/terraform_text.h"
#include "base/buf.h"
#include "base/rng.h"

enum { ARENA_CHUNK = 64 << 10, ARENA_MAX = 64 << 20 };

static int setup(void **state)
{
    *state = tt_arena_new(ARENA_CHUNK, ARENA_MAX);
    return 0;
}

static int teardown(void **state)
{
    tt_arena_free(*state);
    return 0;
}

static void header_counts_managed_instances(void **state)
{
    struct terraform_head head;
    struct tt_str text =
        TT_STR("{\"version\":4,\"terraform_version\":\"1.11.4\",\"serial\":7,\"lineage\":\"l\","
               "\"resources\":[{\"mode\":\"managed\",\"instances\":[{},{}]},"
               "{\"mode\":\"data\",\"instances\":[{}]},{\"mode\":\"managed\"}]}");
    assert_int_equal(terraform_head_read(*state, text, &head, NULL), TT_OK);
    assert_int_equal(head.serial, 7);
    assert_int_equal(head.resource_count, 2);
    assert_true(tt_str_eq_c(head.lineage, "l"));
    assert_true(tt_str_eq_c(head.version, "1.11.4"));
}

static void encrypted_opentofu_state_is_accepted(void **state)
{
    struct terraform_head head;
    struct tt_str text =
        TT_STR("{\"serial\":7,\"lineage\":\"l\",\"meta\":{\"key_provider.pbkdf2.mine\":\"e30=\"},"
               "\"encrypted_data\":\"AAAA\",\"encryption_version\":\"v0\"}");
    assert_int_equal(terraform_head_read(*state, text, &head, NULL), TT_OK);
    assert_int_equal(head.serial, 7);
    assert_int_equal(head.resource_count, -1);
}

static void invalid_state_is_rejected(void **state)
{
    static const char *const texts[] = {
        "", "[]", "{}", "{\"serial\":1}", "{\"version\":4", "{\"version\":4}x"};
    struct terraform_head head;
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        assert_int_equal(terraform_head_read(*state, tt_str_c(texts[i]), &head, NULL),
                         TT_EBADREQUEST);
    }
}

/* A tree of this state would take 128 MiB. */
static void dense_state_needs_no_tree(void **state)
{
    TT_AUTO_BUF struct tt_buf text;
    struct terraform_head head;
    tt_buf_init(&text, TT_API_TERRAFORM_SIZE_MAX);
    tt_buf_c(&text, "{\"version\":4,\"outputs\":[");
    while (text.len < TT_API_TERRAFORM_SIZE_MAX - 100) {
        tt_buf_c(&text, "0,0,0,0,0,0,0,0,");
    }
    tt_buf_c(&text, "0], \"serial\" : 7\n}");
    assert_int_equal(terraform_head_read(*state, tt_buf_view(&text), &head, NULL), TT_OK);
    assert_int_equal(head.serial, 7);
}

/* Uses repetitive lines, as real resources have, up to the API's size limit. */
static void large_state_round_trips(void **state)
{
    TT_AUTO_BUF struct tt_buf text;
    struct tt_str packed, unpacked;
    tt_buf_init(&text, TT_API_TERRAFORM_SIZE_MAX);
    for (uint64_t i = 0; text.len < TT_API_TERRAFORM_SIZE_MAX - 100; i++) {
        tt_buf_printf(&text, "{\"mode\":\"managed\",\"type\":\"server\",\"id\":\"%llu\"},\n",
                      (unsigned long long)i);
    }
    assert_int_equal(terraform_pack(*state, tt_buf_view(&text), &packed, NULL), TT_OK);
    assert_true(packed.len < TERRAFORM_PACKED_SIZE_MAX);
    assert_int_equal(terraform_unpack(*state, packed, &unpacked, NULL), TT_OK);
    assert_true(tt_str_eq(unpacked, tt_buf_view(&text)));
}

static void incompressible_state_is_rejected(void **state)
{
    static char noise[2 << 20];
    struct tt_rng rng;
    struct tt_str packed;
    tt_rng_seed(&rng, 1);
    tt_rng_fill(&rng, noise, sizeof noise);
    assert_int_equal(terraform_pack(*state, tt_str(noise, sizeof noise), &packed, NULL),
                     TT_ETOOLARGE);
}

static void corrupt_data_does_not_unpack(void **state)
{
    struct tt_str packed, unpacked;
    assert_int_equal(terraform_pack(*state, TT_STR("{\"version\":4,\"serial\":1}"), &packed, NULL),
                     TT_OK);
    assert_int_equal(terraform_unpack(*state, tt_str_skip(packed, 4), &unpacked, NULL),
                     TT_ECORRUPT);
    assert_int_equal(terraform_unpack(*state, tt_str_head(packed, 8), &unpacked, NULL),
                     TT_ECORRUPT);
    assert_int_equal(terraform_unpack(*state, TT_STR("no base64!"), &unpacked, NULL), TT_ECORRUPT);
    assert_int_equal(terraform_unpack(*state, TT_STR(""), &unpacked, NULL), TT_ECORRUPT);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(header_counts_managed_instances, setup, teardown),
        cmocka_unit_test_setup_teardown(encrypted_opentofu_state_is_accepted, setup, teardown),
        cmocka_unit_test_setup_teardown(invalid_state_is_rejected, setup, teardown),
        cmocka_unit_test_setup_teardown(dense_state_needs_no_tree, setup, teardown),
        cmocka_unit_test_setup_teardown(large_state_round_trips, setup, teardown),
        cmocka_unit_test_setup_teardown(incompressible_state_is_rejected, setup, teardown),
        cmocka_unit_test_setup_teardown(corrupt_data_does_not_unpack, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
