/* Tests the backoff of namespaces that cause pressure. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "agent/eviction/backoff.h"

enum { MAX_MS = 8000 };

/* Starts a backoff, and returns its duration. */
static uint64_t start(struct backoffs *backoffs, const char *ns, bool escalates, uint64_t now)
{
    struct backoff *backoff = backoff_get(backoffs, ns, now, MAX_MS);
    backoff_start(backoff, escalates, now, MAX_MS);
    return backoff->until_ms - now;
}

static void backoff_doubles_up_to_the_maximum_and_is_forgotten(void **state)
{
    static const uint64_t expected_ms[] = {1000, 2000, 4000, 8000, 8000};
    struct backoffs backoffs = {0};
    uint64_t now = 1;
    (void)state;
    for (size_t i = 0; i < sizeof expected_ms / sizeof expected_ms[0]; i++) {
        assert_int_equal(start(&backoffs, "a", true, now), expected_ms[i]);
        assert_int_equal(backoff_get(&backoffs, "a", now, MAX_MS)->disk_periods++, 0);
        now += expected_ms[i];
    }
    assert_int_equal(start(&backoffs, "b", true, now), 1000);
    now += UINT64_C(2) * MAX_MS;
    assert_int_equal(start(&backoffs, "a", true, now), 1000);
    assert_int_equal(start(&backoffs, "a", false, now), 1000);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(backoff_doubles_up_to_the_maximum_and_is_forgotten),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
