/* Tests which sysctls the agent raises. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdlib.h>

#include "agent/runtime/kernel_limits.h"
#include "base/file.h"
#include "base/mem.h"

static void assert_udp_memory(bool is_unified, const char *expected)
{
    char root[] = "/tmp/tutti-sysctls-XXXXXX";
    assert_non_null(mkdtemp(root));
    TT_AUTO_FREE char *net = tt_xasprintf("%s/net", root);
    TT_AUTO_FREE char *ipv4 = tt_xasprintf("%s/ipv4", net);
    TT_AUTO_FREE char *path = tt_xasprintf("%s/udp_mem", ipv4);
    TT_AUTO_BUF struct tt_buf text = {.ptr = NULL};
    assert_int_equal(tt_dir_create(net, 0700, NULL), TT_OK);
    assert_int_equal(tt_dir_create(ipv4, 0700, NULL), TT_OK);
    assert_int_equal(tt_file_write_atomic(path, TT_STR("3 4 6"), 0600, NULL), TT_OK);
    assert_int_equal(kernel_limits_raise(root, is_unified, NULL), TT_OK);
    assert_int_equal(tt_file_read(path, 64, &text, NULL), TT_OK);
    assert_int_equal(tt_dir_remove_tree(root, NULL), TT_OK);
    assert_true(tt_str_eq_c(tt_buf_view(&text), expected));
}

static void udp_memory_is_raised_only_if_pods_are_charged_for_it(void **state)
{
    (void)state;
    assert_udp_memory(true, "2147483647 2147483647 2147483647");
    assert_udp_memory(false, "3 4 6");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(udp_memory_is_raised_only_if_pods_are_charged_for_it),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
