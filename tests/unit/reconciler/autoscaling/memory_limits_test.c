/* Tests that the limits on the autoscaling controllers' caches follow the server's memory. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/share.h"
#include "reconciler/autoscaling/autoscaling.h"
#include "reconciler/engine/engine.h"

__typeof__(tt_share_pool_new) __real_tt_share_pool_new, __wrap_tt_share_pool_new;

static size_t largest_pool; /* the pool of bytes; the others count objects */

struct tt_share_pool *__wrap_tt_share_pool_new(size_t size)
{
    largest_pool = tt_size_max(largest_pool, size);
    return __real_tt_share_pool_new(size);
}

static void assert_limit(uint64_t memory_mib, size_t limit_mib)
{
    const struct tt_domain_env env = {.memory = memory_mib << 20};
    largest_pool = 0;
    tt_controller_free(tt_hpa_controller_new(&env));
    assert_int_equal(largest_pool, limit_mib << 20);
    largest_pool = 0;
    tt_controller_free(tt_metric_source_controller_new(&env));
    assert_int_equal(largest_pool, limit_mib << 20);
}

static void cache_limits_follow_the_memory(void **state)
{
    (void)state;
    assert_limit(256, 8);
    assert_limit(1024, 16);
    assert_limit(65536, 64);
    assert_limit(0, 64);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(cache_limits_follow_the_memory)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
