/* Tests that a failure to delete an evicted pod's files is logged, at a limited rate. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <fcntl.h>
#include <unistd.h>

#include "agent/eviction/eviction_internal.h"
#include "base/log.h"

static bool purge_logs(struct eviction *eviction, const char *text)
{
    int fds[2];
    char line[4096] = "";
    assert_int_equal(pipe2(fds, O_CLOEXEC), 0);
    tt_log_setup(fds[1], TT_LOG_WARN, NULL);
    eviction_purge_stuck(eviction);
    tt_log_setup(STDERR_FILENO, TT_LOG_WARN, NULL);
    assert_int_equal(close(fds[1]), 0);
    assert_true(read(fds[0], line, sizeof line - 1) >= 0);
    assert_int_equal(close(fds[0]), 0);
    return strstr(line, text) != NULL;
}

static void failures_are_logged_once_a_minute(void **state)
{
    struct pod_usage usage = {.is_stuck = true, .running_count = 1};
    /* No path below /dev/null can be removed. */
    struct eviction eviction = {.config.root = "/dev/null",
                                .host.root = "/dev/null",
                                .scanned = {.items = &usage, .count = 1}};
    (void)state;
    assert_int_equal(pod_new(TT_STR("{\"metadata\":{\"uid\":\"u\",\"namespace\":\"n\",\"name\":"
                                    "\"p\"},\"spec\":{\"containers\":[{\"name\":\"c\"}]}}"),
                             &usage.pod, NULL),
                     TT_OK);
    assert_true(purge_logs(&eviction, "processes have exited"));
    usage.running_count = 0;
    assert_false(purge_logs(&eviction, "failed"));
    eviction.scan_began_ms += 60000;
    assert_true(purge_logs(&eviction, "remove /dev/null/"));
    pod_unref(usage.pod);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(failures_are_logged_once_a_minute)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
