/* Pins the values of base/hash, which are stored in objects and exchanged between members. */
#include "base/hash.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

static void matches_the_reference_vectors(void **state)
{
    (void)state;
    assert_int_equal(tt_fnv1a(TT_FNV_OFFSET_BASIS, NULL, 0), 0xcbf29ce484222325);
    assert_int_equal(tt_fnv1a(TT_FNV_OFFSET_BASIS, "a", 1), 0xaf63dc4c8601ec8c);
    assert_int_equal(tt_fnv1a_str(TT_FNV_OFFSET_BASIS, TT_STR("foobar")), 0x85944171f73967e8);
}

static void hashes_nul_and_high_bytes_as_unsigned(void **state)
{
    (void)state;
    assert_int_equal(tt_fnv1a_str(TT_FNV_OFFSET_BASIS, TT_STR("\xff\x00\x80")), 0xf920891be415651e);
}

static void chunks_hash_like_the_whole_input(void **state)
{
    (void)state;
    uint64_t head = tt_fnv1a_str(TT_FNV_OFFSET_BASIS, TT_STR("foo"));
    assert_int_equal(tt_fnv1a_str(head, TT_STR("bar")), 0x85944171f73967e8);
}

static void matches_the_32_bit_reference_vectors(void **state)
{
    (void)state;
    assert_int_equal(tt_fnv1a32_str(TT_STR("")), 0x811c9dc5);
    assert_int_equal(tt_fnv1a32_str(TT_STR("foobar")), 0xbf9cf968);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(matches_the_reference_vectors),
        cmocka_unit_test(hashes_nul_and_high_bytes_as_unsigned),
        cmocka_unit_test(chunks_hash_like_the_whole_input),
        cmocka_unit_test(matches_the_32_bit_reference_vectors),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
