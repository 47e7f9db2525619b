/* Tests the lists of networks that tenants may reach. */
#include "base/networks.h"

#include <netdb.h>
#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

static bool contains(const char *list, const char *host)
{
    struct addrinfo *found;
    assert_int_equal(
        getaddrinfo(host, NULL, &(struct addrinfo){.ai_flags = AI_NUMERICHOST}, &found), 0);
    bool is_contained = tt_networks_contain(list, found->ai_addr);
    freeaddrinfo(found);
    return is_contained;
}

static void local_addresses_are_in_no_class(void **state)
{
    static const char *const hosts[] = {
        "127.9.9.9",   "0.0.0.0",         "::",          "::1",     "::ffff:127.0.0.1",
        "::127.0.0.1", "64:ff9b::7f00:1", "169.254.1.1", "fe80::1", "255.255.255.255"};
    (void)state;
    for (size_t i = 0; i < sizeof hosts / sizeof hosts[0]; i++) {
        assert_false(contains("public,private,", hosts[i]));
        assert_true(contains(NULL, hosts[i]));
    }
}

static void classes_and_ranges_match(void **state)
{
    (void)state;
    assert_true(contains("public", "172.32.0.0") && contains("public", "2600::1"));
    assert_false(contains("public", "172.31.255.255") || contains("public", "fd00::1"));
    assert_true(contains("private", "64:ff9b::10.0.0.1"));
    assert_true(contains("public, 10.0.0.0/23", "10.0.1.255") && contains("::1/128", "::1"));
    assert_false(contains("10.0.0.0/23", "10.0.2.0") || contains("::/0", "127.0.0.1"));
    assert_false(contains("", "8.8.8.8"));
}

static void malformed_lists_are_invalid(void **state)
{
    static const char *const lists[] = {"",       "all", "10.0.0.1", "10.0.0.0/33",
                                        "::/129", "/8",  "public\n"};
    (void)state;
    for (size_t i = 0; i < sizeof lists / sizeof lists[0]; i++) {
        assert_false(tt_networks_valid(tt_str_c(lists[i])));
    }
    assert_true(tt_networks_valid(TT_STR("public, private,10.0.0.0/8,fd00::/8")));
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(local_addresses_are_in_no_class),
                                       cmocka_unit_test(classes_and_ranges_match),
                                       cmocka_unit_test(malformed_lists_are_invalid)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
