/* Tests validation of user-supplied HOST:PORT addresses. */
#include "base/host_port.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

static void dialable_address_is_accepted(void **state)
{
    (void)state;
    const char *good[] = {
        "10.0.0.4:7443",  "s4:1",           "s4.example.com:65535",   "[::1]:7443",
        "[fd00::4]:7443", "localhost:7443", "my_host-2.internal.:80", "2001.example:443",
        "dead:7443"};
    for (size_t i = 0; i < sizeof good / sizeof good[0]; i++) {
        struct tt_err err;
        tt_err_init(&err);
        int r = tt_host_port_check(good[i], &err);
        if (r != 0) {
            print_message("%s: %s\n", good[i], tt_err_cause(&err));
        }
        assert_int_equal(r, 0);
    }
}

static void undialable_address_is_rejected_with_reason(void **state)
{
    (void)state;
    const struct {
        const char *text;
        const char *reason;
    } bad[] = {
        {"nonsense", "a port from 1"},
        {"", "a port from 1"},
        {":7443", "a port from 1"},
        {"10.0.0.4", "a port from 1"},
        {"10.0.0.4:", "a port from 1"},
        {"10.0.0.4:http", "a port from 1"},
        {"10.0.0.4:65536", "a port from 1"},
        {"10.0.0.4:-1", "a port from 1"},
        {"10.0.0.4:0", "a port from 1"},
        {"10.0.0:7443", "invalid IPv4 address"},
        {"10.0.0.256:7443", "invalid IPv4 address"},
        {"0.0.0.0:7443", "the wildcard address"},
        {"[::]:7443", "the wildcard address"},
        {"fd00::4:7443", "must be in brackets"},
        {"[10.0.0.4]:7443", "invalid IPv6 address"},
        {"[fd00::4:7443", "invalid IPv6 address"},
        {"https://s4:7443", "invalid host name"},
        {"s4 :7443", "invalid host name"},
        {"a..b:7443", "invalid host name"},
        {"-s4:7443", "invalid host name"},
        {"s4/x:7443", "invalid host name"},
        {"*:7443", "invalid host name"},
    };
    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++) {
        struct tt_err err;
        tt_err_init(&err);
        assert_int_equal(tt_host_port_check(bad[i].text, &err), TT_EBADREQUEST);
        if (strstr(tt_err_cause(&err), bad[i].reason) == NULL) {
            fail_msg("%s: %s", bad[i].text, tt_err_cause(&err));
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(dialable_address_is_accepted),
        cmocka_unit_test(undialable_address_is_rejected_with_reason),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
