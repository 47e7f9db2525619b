/* Tests the size of the node's neighbour table. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <arpa/inet.h>
#include <cmocka.h>
#include <ifaddrs.h>
#include <net/if.h>
#include <stdlib.h>
#include <unistd.h>

#include "agent/network/node_link.h"
#include "base/file.h"

static void assert_sized(const char *before, const char *after)
{
    char path[] = "/tmp/tutti-neighbours-XXXXXX";
    struct sockaddr_in masks[] = {{.sin_family = AF_INET, .sin_addr = {htonl(0xff000000)}},
                                  {.sin_family = AF_INET, .sin_addr = {htonl(0xfffff000)}}};
    struct ifaddrs subnet = {.ifa_netmask = (struct sockaddr *)&masks[1]};
    const struct ifaddrs loopback = {
        .ifa_next = &subnet, .ifa_flags = IFF_LOOPBACK, .ifa_netmask = (struct sockaddr *)masks};
    TT_AUTO_BUF struct tt_buf text = {.ptr = NULL};
    assert_int_equal(close(mkstemp(path)), 0);
    assert_int_equal(tt_file_write_atomic(path, tt_str_c(before), 0600, NULL), TT_OK);
    node_link_size_neighbours(&loopback, path);
    assert_int_equal(tt_file_read(path, 64, &text, NULL), TT_OK);
    assert_int_equal(unlink(path), 0);
    assert_true(tt_str_eq_c(tt_buf_view(&text), after));
}

static void the_neighbour_table_grows_to_hold_the_subnets(void **state)
{
    (void)state;
    assert_sized("1024\n", "4864");
    assert_sized("8192\n", "8192\n");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_neighbour_table_grows_to_hold_the_subnets),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
