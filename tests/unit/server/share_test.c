#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "server/share.h"

static void shares_of_all_threads_stay_within_the_total(void **state)
{
    (void)state;
    static const uint64_t threads[] = {1, 2, 3, 16, 64};
    static const uint64_t descriptors[] = {4096, 20000, 1 << 20};
    for (size_t i = 0; i < sizeof threads / sizeof threads[0]; i++) {
        for (size_t j = 0; j < sizeof descriptors / sizeof descriptors[0]; j++) {
            const struct server_share all = server_share(descriptors[j], threads[i]);
            const struct tt_http_limits share = all.http;
            uint64_t connections = share.connections_max + share.unauth_max + all.tunnels_max;
            assert_true(connections * threads[i] < descriptors[j]);
            assert_in_range(share.unauth_max * threads[i], 800, 2048);
            assert_true(share.body_bytes_max * threads[i] <= (size_t)3 << 29);
        }
    }
}

static void low_descriptor_limit_still_allows_connections(void **state)
{
    (void)state;
    const struct server_share share = server_share(64, 2);
    assert_true(share.http.connections_max > 0 && share.http.unauth_max > 0 &&
                share.tunnels_max > 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(shares_of_all_threads_stay_within_the_total),
        cmocka_unit_test(low_descriptor_limit_still_allows_connections),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
