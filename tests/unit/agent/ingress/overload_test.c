/* Tests the overload manager with child processes that hold a given amount of memory. */
#include "agent/ingress/overload.h"

#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

/* The entitlement leaves room for the memory that two children inherit under a sanitizer. */
enum { ENTITLEMENT_MIB = 64, MINUTE_MS = 60000 };

static pid_t start_child(size_t mib)
{
    pid_t pid = fork();
    if (pid == 0) {
        (void)prctl(PR_SET_PDEATHSIG, SIGKILL);
        (void)mmap(NULL, mib << 20, PROT_READ | PROT_WRITE,
                   MAP_PRIVATE | MAP_ANONYMOUS | MAP_POPULATE, -1, 0);
        (void)raise(SIGSTOP);
        _exit(0);
    }
    assert_true(pid > 0);
    assert_int_equal(waitpid(pid, NULL, WUNTRACED), pid);
    return pid;
}

/* Lets a child exit, and reports whether it had been killed. */
static bool was_killed(pid_t pid)
{
    int status = 0;
    assert_int_equal(kill(pid, SIGCONT), 0);
    assert_int_equal(waitpid(pid, &status, 0), pid);
    return WIFSIGNALED(status);
}

static bool reclaim(struct overload *overload, uint64_t now_ms)
{
    overload_sample(overload, false, now_ms);
    assert_false(overload_take_report(overload).has_killed);
    overload_sample(overload, true, now_ms);
    return overload_take_report(overload).has_killed;
}

/* Runs one process through a memory shortage, and reports whether it was killed. */
static bool is_reclaimed(struct overload *overload, size_t mib, bool has_just_started,
                         uint64_t minute)
{
    const struct haproxy_processes processes = {.current = start_child(mib)};
    overload_track(overload, &processes, has_just_started, minute * MINUTE_MS);
    bool is_killed = reclaim(overload, minute * MINUTE_MS);
    assert_int_equal(was_killed(processes.current), is_killed);
    return is_killed;
}

static unsigned limit_at(struct overload *overload, uint64_t minute)
{
    return overload_limits(overload, minute * MINUTE_MS).connections;
}

static int setup(void **state)
{
    *state = overload_new(ENTITLEMENT_MIB << 20);
    return 0;
}

static int teardown(void **state)
{
    overload_free(*state);
    return 0;
}

static void the_entitlement_and_the_configuration_are_not_reclaimed(void **state)
{
    assert_false(is_reclaimed(*state, 1, false, 1));
    assert_false(is_reclaimed(*state, ENTITLEMENT_MIB + 4, true, 1));
    overload_sample(*state, false, MINUTE_MS);
    assert_int_equal(limit_at(*state, 1), 0);
}

static void draining_processes_share_the_entitlement(void **state)
{
    const struct haproxy_processes processes = {
        .current = start_child(28), .others = {start_child(40)}, .other_count = 1};
    overload_track(*state, &processes, false, 1);
    assert_true(reclaim(*state, 1));
    assert_false(reclaim(*state, 1));
    assert_true(was_killed(processes.others[0]));
    assert_false(was_killed(processes.current));
}

static void only_a_recurring_overload_limits_sources_and_the_limits_expire(void **state)
{
    static const struct {
        uint64_t minute;
        unsigned limit;
    } steps[] = {{1, 0}, {2, ENTITLEMENT_MIB / 4}, {13, ENTITLEMENT_MIB / 4}, {34, 0}};
    for (size_t i = 0; i < sizeof steps / sizeof steps[0]; i++) {
        assert_true(is_reclaimed(*state, ENTITLEMENT_MIB + 4, false, steps[i].minute));
        assert_int_equal(limit_at(*state, steps[i].minute + 9), steps[i].limit);
        assert_int_equal(limit_at(*state, steps[i].minute + 10), 0);
    }
}

static void a_kill_by_the_kernel_and_the_resulting_limits_are_reported_once(void **state)
{
    for (uint64_t round = 1; round <= 2; round++) {
        const struct haproxy_processes processes = {.current = start_child(ENTITLEMENT_MIB + 4)};
        overload_track(*state, &processes, false, round);
        overload_sample(*state, false, round);
        assert_false(overload_take_report(*state).has_exited);
        assert_int_equal(kill(processes.current, SIGKILL), 0);
        assert_true(was_killed(processes.current));
        overload_sample(*state, false, round);
        const struct overload_report report = overload_take_report(*state);
        assert_true(report.has_exited && !report.has_killed);
        assert_int_equal(report.has_limited, round == 2);
    }
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(the_entitlement_and_the_configuration_are_not_reclaimed),
        TEST(draining_processes_share_the_entitlement),
        TEST(only_a_recurring_overload_limits_sources_and_the_limits_expire),
        TEST(a_kill_by_the_kernel_and_the_resulting_limits_are_reported_once),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
