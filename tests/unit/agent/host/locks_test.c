/* Tests the locks between agents, each of which is a child process. */
#include <pthread.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>
#include <sched.h>
#include <sys/mount.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include "agent/host/locks.h"

enum behavior { RUNS, LOCKS_NETWORK, HANGS_IN_EXIT };

/* Gives the test its own /run, with the directories a and b. */
static void isolate(void)
{
    if (unshare(CLONE_NEWNS) != 0 || mount(NULL, "/", NULL, MS_REC | MS_PRIVATE, NULL) != 0 ||
        mount("tmpfs", "/run", "tmpfs", 0, NULL) != 0) {
        print_message("skipped: no mount namespace\n");
        skip();
    }
    assert_int_equal(mkdir("/run/a", 0700) | mkdir("/run/b", 0700), 0);
}

static void *hang(void *ctx)
{
    (void)pause();
    return ctx;
}

static void stop(pid_t pid)
{
    assert_true(pid > 0);
    assert_int_equal(kill(pid, SIGKILL), 0);
    assert_int_equal(waitpid(pid, NULL, 0), pid);
}

/* Returns the ID of a process that holds the locks, or the error code. */
static int start(const char *root, const char *runtime, enum behavior behavior)
{
    int result[2], r = TT_OK, fd = -1;
    assert_int_equal(pipe(result), 0);
    pid_t pid = fork();
    if (pid == 0) {
        struct locks_config config = {.listen_host = "0.0.0.0"};
        pthread_t thread;
        (void)prctl(PR_SET_PDEATHSIG, SIGKILL);
        config.root = root;
        config.runtime_endpoint = runtime;
        r = behavior == LOCKS_NETWORK ? locks_acquire_network(&fd, NULL)
                                      : locks_acquire(&config, 0, NULL);
        TT_IGNORE(write(result[1], &r, sizeof r));
        if (behavior == HANGS_IN_EXIT && pthread_create(&thread, NULL, hang, NULL) == 0) {
            (void)syscall(SYS_exit, 0);
        }
        _exit(pause());
    }
    (void)close(result[1]);
    assert_int_equal(read(result[0], &r, sizeof r), sizeof r);
    (void)close(result[0]);
    if (r != TT_OK) {
        stop(pid);
    }
    return r == TT_OK ? pid : r;
}

static void runtime_is_locked_under_any_path_before_it_exists(void **state)
{
    (void)state;
    isolate();
    assert_int_equal(symlink("/run", "/run/alias"), 0);
    int first = start("/run/a", "unix:///run/alias/cri/sock", RUNS);
    assert_int_equal(mkdir("/run/cri", 0700), 0);
    assert_int_equal(start("/run/b", "/run/cri/sock", RUNS), TT_EBUSY);
    stop(start("/run/b", "/run/cri/other", RUNS));
    stop(first);
    stop(start("/run/b", "/run/cri/sock", RUNS));
}

static void bind_mount_of_data_directory_is_locked(void **state)
{
    (void)state;
    isolate();
    assert_int_equal(mount("/run/a", "/run/b", NULL, MS_BIND, NULL), 0);
    int first = start("/run/a", "/1", RUNS);
    assert_int_equal(start("/run/b", "/2", RUNS), TT_EBUSY);
    stop(first);
}

static void read_only_file_systems_do_not_prevent_a_start(void **state)
{
    (void)state;
    isolate();
    assert_int_equal(mount("tmpfs", "/run/a", "tmpfs", MS_RDONLY, NULL), 0);
    int first = start("/run/a", "/1", RUNS);
    assert_int_equal(start("/run/a", "/2", RUNS), TT_EBUSY);
    stop(first);
    assert_int_equal(mount(NULL, "/run", NULL, MS_REMOUNT | MS_RDONLY, NULL), 0);
    stop(start("/run/a", "/1", RUNS));
}

static void agent_that_hangs_in_exit_does_not_prevent_a_start(void **state)
{
    (void)state;
    isolate();
    int first = start("/run/a", "/1", HANGS_IN_EXIT), second = TT_EBUSY;
    for (int i = 0; i < 10000 && second == TT_EBUSY; i++) {
        second = start("/run/a", "/1", RUNS);
    }
    stop(first);
    stop(second);
}

static void pod_network_is_locked_per_network_namespace(void **state)
{
    (void)state;
    isolate();
    int first = start("", "", LOCKS_NETWORK);
    assert_int_equal(start("", "", LOCKS_NETWORK), TT_EBUSY);
    assert_int_equal(unshare(CLONE_NEWNET), 0);
    stop(start("", "", LOCKS_NETWORK));
    stop(first);
}

static void refused_agent_does_not_take_the_network_during_a_restart(void **state)
{
    (void)state;
    isolate();
    int first = start("", "", LOCKS_NETWORK), fd = -1;
    assert_int_equal(locks_acquire_network(&fd, NULL), TT_EBUSY);
    stop(first);
    assert_int_equal(locks_acquire_network(&fd, NULL), TT_EBUSY);
    stop(start("", "", LOCKS_NETWORK));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(runtime_is_locked_under_any_path_before_it_exists),
        cmocka_unit_test(bind_mount_of_data_directory_is_locked),
        cmocka_unit_test(read_only_file_systems_do_not_prevent_a_start),
        cmocka_unit_test(agent_that_hangs_in_exit_does_not_prevent_a_start),
        cmocka_unit_test(pod_network_is_locked_per_network_namespace),
        cmocka_unit_test(refused_agent_does_not_take_the_network_during_a_restart),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
