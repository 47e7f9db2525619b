/* Tests that the ARP announcer logs why it does not know all subnets, once for each occurrence. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <errno.h>
#include <fcntl.h>
#include <ifaddrs.h>
#include <unistd.h>

#include "agent/network/proxy/announcer.h"
#include "base/log.h"
#include "base/mem.h"

enum { SUBNETS_MAX = 256 };

static size_t subnet_count; /* that getifaddrs returns; 0: it fails */

/* NOLINTBEGIN(bugprone-reserved-identifier,readability-identifier-naming): the linker's names */
__typeof__(getifaddrs) __wrap_getifaddrs;
int __wrap_getifaddrs(struct ifaddrs **ret_all)
{
    static char name[] = "absent0";
    static struct sockaddr address = {.sa_family = AF_INET};
    if (subnet_count == 0) {
        errno = ENOBUFS;
        return -1;
    }
    struct ifaddrs *all = *ret_all = tt_xcalloc(subnet_count, sizeof *all);
    for (size_t i = 0; i < subnet_count; i++) {
        all[i] = (struct ifaddrs){.ifa_next = i + 1 < subnet_count ? &all[i + 1] : NULL,
                                  .ifa_name = name,
                                  .ifa_addr = &address,
                                  .ifa_netmask = &address};
    }
    return 0;
}

__typeof__(freeifaddrs) __wrap_freeifaddrs;
void __wrap_freeifaddrs(struct ifaddrs *all)
{
    tt_free(all);
}

/* Avoids the packet socket, which requires a privilege. */
__typeof__(socket) __wrap_socket, __real_socket;
int __wrap_socket(int domain, int type, int protocol)
{
    return domain == AF_PACKET ? __real_socket(AF_UNIX, type, 0)
                               : __real_socket(domain, type, protocol);
}
/* NOLINTEND(bugprone-reserved-identifier,readability-identifier-naming) */

static int setup(void **state)
{
    struct announcer *announcer = *state = TT_NEW(struct announcer);
    struct tt_map *addresses = tt_map_new(1, tt_free);
    announcer->loop =
        tt_loop_new(&(struct tt_loop_config){.name = "test", .mailbox_max = 64}, NULL);
    subnet_count = 1;
    announcer_add(addresses, 0x0a000001);
    announcer_set(announcer, addresses);
    return 0;
}

static int teardown(void **state)
{
    struct announcer *announcer = *state;
    announcer_close(announcer);
    tt_loop_free(announcer->loop);
    tt_free(announcer);
    return 0;
}

/* Reports whether a tick logs `text` if the node has `count` subnets. */
static bool tick_logs(struct announcer *announcer, size_t count, const char *text)
{
    int fds[2];
    char lines[4096] = "";
    subnet_count = count;
    assert_int_equal(pipe2(fds, O_CLOEXEC), 0);
    tt_log_setup(fds[1], TT_LOG_WARN, NULL);
    announcer_tick(announcer);
    tt_log_setup(STDERR_FILENO, TT_LOG_WARN, NULL);
    assert_int_equal(close(fds[1]), 0);
    assert_true(read(fds[0], lines, sizeof lines - 1) >= 0);
    assert_int_equal(close(fds[0]), 0);
    return strstr(lines, text) != NULL;
}

static void failure_to_list_interfaces_is_logged(void **state)
{
    struct announcer *announcer = *state;
    assert_true(tick_logs(announcer, 0, "failed to list"));
    assert_int_equal(announcer->subnet_count, 1);
    assert_false(tick_logs(announcer, 0, "failed to list"));
    assert_false(tick_logs(announcer, 1, "failed to list"));
    assert_true(tick_logs(announcer, 0, "failed to list"));
}

static void ignored_subnets_are_logged(void **state)
{
    struct announcer *announcer = *state;
    assert_false(tick_logs(announcer, SUBNETS_MAX, "too many"));
    assert_true(tick_logs(announcer, SUBNETS_MAX + 2, "\"ignored\":2"));
    assert_int_equal(announcer->subnet_count, SUBNETS_MAX);
    assert_false(tick_logs(announcer, SUBNETS_MAX + 2, "too many"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(failure_to_list_interfaces_is_logged, setup, teardown),
        cmocka_unit_test_setup_teardown(ignored_subnets_are_logged, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
