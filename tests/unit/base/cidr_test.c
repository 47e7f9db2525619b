/* Tests strict parsing of IPv4 addresses and CIDR ranges. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/cidr.h"

static void addresses_are_read_strictly(void **state)
{
    static const char *const wrong[] = {"",         "1.2.3",     "1.2.3.4.5", "1.2.3.4.",
                                        "01.2.3.4", "1.2.3.256", "1..3.4",    " 1.2.3.4"};
    uint32_t address = 7;
    (void)state;
    for (size_t i = 0; i < sizeof wrong / sizeof wrong[0]; i++) {
        assert_false(tt_ipv4_parse(tt_str_c(wrong[i]), &address));
    }
    assert_int_equal(address, 7);
    assert_true(tt_ipv4_parse(TT_STR("10.244.0.255"), &address));
    assert_int_equal(address, 0x0af400ff);
    char text[TT_IPV4_TEXT_SIZE];
    tt_ipv4_format(address, text);
    assert_string_equal(text, "10.244.0.255");
}

static void ranges_are_parsed_strictly(void **state)
{
    static const char *const wrong[] = {"10.0.0.0", "10.0.0.0/",  "10.0.0.1/24",
                                        "/8",       "1.2.3.4/33", "10.0.0.0/08"};
    struct tt_cidr cidr = {0, 0};
    char text[TT_CIDR_TEXT_SIZE];
    (void)state;
    for (size_t i = 0; i < sizeof wrong / sizeof wrong[0]; i++) {
        assert_false(tt_cidr_parse(tt_str_c(wrong[i]), &cidr));
    }
    assert_true(tt_cidr_parse(TT_STR("0.0.0.0/0"), &cidr));
    assert_true(tt_cidr_has(cidr, UINT32_MAX));
    assert_true(tt_cidr_count(cidr) == UINT64_C(1) << 32);
    assert_true(tt_cidr_parse(TT_STR("10.244.3.0/24"), &cidr));
    tt_cidr_format(cidr, text);
    assert_string_equal(text, "10.244.3.0/24");
    assert_int_equal(tt_cidr_count(cidr), 256);
}

static void ranges_overlap_when_they_share_an_address(void **state)
{
    struct tt_cidr node;
    struct tt_cidr all;
    struct tt_cidr next;
    (void)state;
    assert_true(tt_cidr_parse(TT_STR("10.244.3.0/24"), &node));
    assert_true(tt_cidr_parse(TT_STR("10.244.0.0/16"), &all));
    assert_true(tt_cidr_parse(TT_STR("10.244.4.0/24"), &next));
    assert_true(tt_cidr_overlaps(node, all));
    assert_true(tt_cidr_overlaps(all, node));
    assert_false(tt_cidr_overlaps(node, next));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(addresses_are_read_strictly),
        cmocka_unit_test(ranges_are_parsed_strictly),
        cmocka_unit_test(ranges_overlap_when_they_share_an_address),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
