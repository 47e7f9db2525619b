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
            const struct server_share all = server_share(descriptors[j], UINT64_MAX, threads[i]);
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
    const struct server_share share = server_share(64, UINT64_MAX, 2);
    assert_true(share.http.connections_max > 0 && share.http.unauth_max > 0 &&
                share.tunnels_max > 0);
}

static void buffers_fit_the_memory_whatever_the_number_of_cores(void **state)
{
    (void)state;
    for (uint64_t memory = 256 << 20; memory <= UINT64_C(64) << 30; memory *= 2) {
        uint64_t threads = server_default_threads(64, memory);
        const struct tt_http_limits share = server_share(1 << 20, memory, threads).http;
        assert_in_range(share.body_bytes_max, 24 << 20, memory / 8 / threads);
        assert_in_range(share.response_bytes_max, 24 << 20, memory / 8 / threads);
        assert_in_range(share.connections_per_tenant_max, 256, (memory >> 20) / threads);
        assert_in_range(share.unauth_max, 32, (memory >> 21) / threads);
        assert_in_range(server_share(1 << 20, memory, threads).tunnels_max, 16,
                        (memory >> 22) / threads);
        assert_in_range(share.retained_max, 24 << 20, memory / 8 / threads);
    }
    assert_int_equal(server_default_threads(8, UINT64_C(8) << 30), 8);
    assert_int_equal(server_share(1 << 20, UINT64_C(8) << 30, 8).http.retained_max, 128 << 20);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(shares_of_all_threads_stay_within_the_total),
        cmocka_unit_test(low_descriptor_limit_still_allows_connections),
        cmocka_unit_test(buffers_fit_the_memory_whatever_the_number_of_cores),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
