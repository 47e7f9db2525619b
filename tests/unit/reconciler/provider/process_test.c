/* Runs real processes under a real guard. Like tuttid, this test executable is its own guard. */
#include "reconciler/provider/process.h"

#include <dirent.h>
#include <errno.h>
#include <pthread.h>
#include <sched.h>
#include <signal.h>
#include <sys/mount.h>
#include <sys/wait.h>

#include "reconciler/provider/guard.h"
#include "tests/unit/lib/tls/fixture.h"

enum { CALLS_MAX = 2, TEXT_SIZE = 4096, SOON_MS = 200, OUTPUT_SIZE_MAX = 1024 };

struct world {
    struct tt_loop *loop;
    char dir[FIXTURE_PATH_SIZE]; /* parent of the processes' directories */
    struct tt_process_runner *runner;
    struct tt_process_call *call; /* most recent call */
    bool is_done;                 /* that call completed; its result follows */
    int code, exit_status;
    bool is_out_cut;
    uint64_t cpu_us;
    char out[TEXT_SIZE], log[TEXT_SIZE], message[TEXT_SIZE];
};

#define WITHOUT_PROC "echo started # the guard cannot open /proc"
static bool lacks_proc; /* set in the guard of the script WITHOUT_PROC */

/* NOLINTBEGIN(bugprone-reserved-identifier,readability-identifier-naming): the linker's names */
__typeof__(opendir) __wrap_opendir, __real_opendir;
DIR *__wrap_opendir(const char *path)
{
    if (lacks_proc && strcmp(path, "/proc") == 0) {
        errno = EACCES;
        return NULL;
    }
    return __real_opendir(path);
}
/* NOLINTEND(bugprone-reserved-identifier,readability-identifier-naming) */

static int setup(void **state)
{
    struct world *world = TT_NEW(struct world);
    const char *base = getenv("TMPDIR");
    (void)signal(SIGPIPE, SIG_IGN); /* the loop runs on this thread */
    (void)snprintf(world->dir, sizeof world->dir, "%.200s/tutti-process-XXXXXX",
                   base != NULL ? base : "/tmp");
    assert_non_null(mkdtemp(world->dir));
    const struct tt_process_config config = {.dir = world->dir, .calls_max = CALLS_MAX};
    world->loop = tt_loop_new(&(struct tt_loop_config){.name = "test", .mailbox_max = 64}, NULL);
    world->runner = tt_process_runner_new(world->loop, &config);
    *state = world;
    return 0;
}

static int teardown(void **state)
{
    struct world *world = *state;
    tt_process_runner_close(world->runner);
    tt_loop_free(world->loop);
    assert_int_equal(rmdir(world->dir), 0); /* no process left files behind */
    tt_free(world);
    return 0;
}

static void done(void *ctx, const struct tt_process_end *end)
{
    struct world *world = ctx;
    assert_false(world->is_done);
    world->is_done = true;
    world->code = end->code;
    world->exit_status = end->exit_status;
    world->cpu_us = end->cpu_us;
    world->is_out_cut = end->is_out_truncated;
    (void)snprintf(world->out, TEXT_SIZE, "%.*s", TT_STR_ARG(end->out));
    (void)snprintf(world->log, TEXT_SIZE, "%.*s", TT_STR_ARG(end->log));
    (void)snprintf(world->message, TEXT_SIZE, "%s", end->message);
}

/* Starts `script` in a shell, unless `request` has its own argv. */
static int start(struct world *world, const char *script, struct tt_process_request request)
{
    const char *const argv[] = {"/bin/sh", "-c", script, NULL};
    request.argv = request.argv != NULL ? request.argv : argv;
    request.timeout_ms = request.timeout_ms > 0 ? request.timeout_ms : FIXTURE_TURN_MS_MAX;
    request.output_size_max = OUTPUT_SIZE_MAX;
    request.done = done;
    request.ctx = world;
    world->is_done = false;
    int r = tt_process_start(world->runner, &request, &world->call, NULL);
    assert_false(world->is_done); /* never completes synchronously */
    return r;
}

static void wait_done(struct world *world)
{
    while (!world->is_done) {
        (void)uv_run(tt_loop_uv(world->loop), UV_RUN_ONCE);
    }
}

static int run(struct world *world, const char *script, struct tt_process_request request)
{
    assert_int_equal(start(world, script, request), 0);
    wait_done(world);
    return world->code;
}

#define WITH(...) ((struct tt_process_request){__VA_ARGS__})
#define PLAIN     WITH(.timeout_ms = 0)

static void exit_status_and_output_are_reported(void **state)
{
    struct world *world = *state;
    assert_int_equal(run(world, "cat; echo why >&2; exit 3", WITH(.input = TT_STR("hello"))),
                     TT_OK);
    assert_int_equal(world->exit_status, 3);
    assert_string_equal(world->out, "hello");
    assert_string_equal(world->log, "why\n");
    assert_int_equal(run(world, "echo one >/dev/stderr", PLAIN), TT_OK); /* a pipe, not a socket */
    assert_string_equal(world->log, "one\n");
    assert_int_equal(run(world, "exec 0<&-; true", WITH(.input = TT_STR("unread input"))), TT_OK);
}

static void process_gets_its_files_and_inherits_nothing(void **state)
{
    struct world *world = *state;
    const struct tt_process_file file = {.name = "key", .content = TT_STR("secret")};
    const char *const env[] = {"MINE=yes", NULL};
    assert_int_equal(setenv("OURS", "no", 1), 0);
    int fd = open("/etc/passwd", O_RDONLY); /* a descriptor without O_CLOEXEC */
    assert_int_equal(run(world,
                         "stat -c %a key; cat key; echo; [ $PWD = $HOME ] && echo home; "
                         "echo $MINE$OURS; ls /proc/self/fd | wc -l",
                         WITH(.files = &file, .file_count = 1, .env = env)),
                     TT_OK);
    /* Ls opens one descriptor itself. */
    assert_string_equal(world->out, "600\nsecret\nhome\nyes\n4\n");
    (void)close(fd);
}

static void the_last_output_is_kept(void **state)
{
    struct world *world = *state;
    assert_int_equal(run(world, "seq 200000; echo end", PLAIN), TT_OK);
    assert_true(world->is_out_cut);
    assert_int_equal(strlen(world->out), OUTPUT_SIZE_MAX);
    assert_string_equal(world->out + OUTPUT_SIZE_MAX - 11, "200000\nend\n");
}

static unsigned fork_count;

static void count_fork(void)
{
    fork_count++;
}

static void server_is_not_forked(void **state)
{
    assert_int_equal(pthread_atfork(count_fork, NULL, NULL), 0);
    assert_int_equal(run(*state, "true", PLAIN), TT_OK);
    assert_int_equal(fork_count, 0);
}

static void missing_executable_is_reported(void **state)
{
    struct world *world = *state;
    const char *const argv[] = {"/nowhere/to/be/found", NULL};
    assert_int_equal(run(world, "", WITH(.argv = argv)), TT_ENOTFOUND);
    assert_true(strstr(world->message, "cannot be started") != NULL);
}

/* Waits until the process no longer exists, not even as a zombie. */
static void assert_exited(const char *pid)
{
    uint64_t until = tt_clock_ms(tt_clock_real()) + FIXTURE_TURN_MS_MAX;
    pid_t number = (pid_t)strtol(pid, NULL, 10);
    assert_true(number > 1);
    while (kill(number, 0) == 0) {
        assert_true(tt_clock_ms(tt_clock_real()) < until);
        (void)usleep(1000);
    }
    assert_int_equal(errno, ESRCH);
}

static void timeout_kills_the_process_and_its_children(void **state)
{
    struct world *world = *state;
    uint32_t timeout_ms = SOON_MS;
    do { /* a loaded machine needs longer to start it */
        assert_int_equal(run(world, "sleep 1000 & echo $!; wait", WITH(.timeout_ms = timeout_ms)),
                         TT_ETIMEOUT);
        timeout_ms *= 2;
    } while (world->out[0] == '\0' && timeout_ms < FIXTURE_TURN_MS_MAX);
    assert_string_equal(world->message, "the program timed out");
    assert_exited(world->out);
    /* The script leaves a child running. */
    assert_int_equal(run(world, "sleep 1000 & echo $!", PLAIN), TT_OK);
    assert_exited(world->out);
}

static void daemons_are_killed_on_request(void **state)
{
    struct world *world = *state;
    const char *script = "mkfifo f; setsid sh -c 'sleep 1000 & echo $! >f; wait' & cat f";
    assert_int_equal(run(world, script, WITH(.kills_daemons = true)), TT_OK);
    assert_exited(world->out);
    assert_int_equal(run(world, script, PLAIN), TT_OK);
    assert_int_equal(kill((pid_t)strtol(world->out, NULL, 10), SIGKILL), 0);
}

static void orphans_are_reaped_while_the_program_runs(void **state)
{
    const char *script =
        "p=$(sleep 0.05 >&- & echo $!); while [ -e /proc/$p ]; do sleep 0.01; done";
    assert_int_equal(run(*state, script, PLAIN), TT_OK);
}

static void program_is_not_started_if_its_daemons_cannot_be_found(void **state)
{
    struct world *world = *state;
    assert_int_not_equal(run(world, WITHOUT_PROC, WITH(.kills_daemons = true)), TT_OK);
    assert_non_null(strstr(world->message, "/proc"));
    assert_string_equal(world->out, "");
    assert_int_equal(run(world, WITHOUT_PROC, PLAIN), TT_OK);
}

/* Starts a script, waits until it writes a line to the pipe named in its environment, and stores
 * that line in `line`. */
static void start_and_read_line(struct world *world, const char *script, char line[64])
{
    int ends[2];
    char pipe_env[64];
    assert_int_equal(pipe2(ends, O_CLOEXEC), 0);
    (void)snprintf(pipe_env, sizeof pipe_env, "PIPE=/proc/%d/fd/%d", (int)getpid(), ends[1]);
    const char *const env[] = {pipe_env, NULL};
    assert_int_equal(start(world, script, WITH(.env = env)), 0);
    ssize_t size = read(ends[0], line, 63);
    assert_true(size > 0);
    line[size] = '\0';
    (void)close(ends[0]);
    (void)close(ends[1]);
}

static void cancelled_process_can_clean_up(void **state)
{
    struct world *world = *state;
    char line[64];
    start_and_read_line(
        world, "trap 'echo tidy; exit' TERM; echo on >$PIPE; while :; do sleep 0.02; done", line);
    tt_process_cancel(world->call);
    wait_done(world);
    assert_int_equal(world->code, TT_ETIMEOUT);
    assert_string_equal(world->message, "the program was cancelled");
    assert_string_equal(world->out, "tidy\n");
    assert_int_equal(start(world, "sleep 1000", PLAIN), 0);
    tt_process_cancel(world->call); /* before the process or its guard has started */
    wait_done(world);
    assert_string_equal(world->message, "the program was cancelled");
}

static void death_by_signal_is_reported(void **state)
{
    struct world *world = *state;
    assert_int_equal(run(world, "kill -KILL $$", PLAIN), TT_ETIMEOUT);
    assert_string_equal(world->message, "the program was killed by signal 9");
}

static void cpu_time_includes_killed_descendants(void **state)
{
    struct world *world = *state;
    /* The subshell uses 5 clock ticks in user mode, then kills its parent and keeps running. */
    const char *script = "(until read -r _ _ _ _ _ _ _ _ _ _ _ _ _ ticks _ </proc/self/stat &&"
                         " [ $ticks -ge 5 ]; do :; done; kill -KILL $$; exec sleep 1000) & wait";
    assert_int_equal(run(world, script, PLAIN), TT_ETIMEOUT);
    assert_true(world->cpu_us >= 40000);
}

static void resource_limits_are_enforced(void **state)
{
    struct world *world = *state;
    assert_int_equal(run(world, "ulimit -t; ulimit -v; ulimit -c",
                         WITH(.cpu_s_max = 7, .memory_size_max = 1 << 30)),
                     TT_OK);
    assert_string_equal(world->out, "7\n1048576\n0\n");
    struct tt_process_call *calls[CALLS_MAX];
    for (size_t i = 0; i < CALLS_MAX; i++) {
        assert_int_equal(start(world, "sleep 1000", PLAIN), 0);
        calls[i] = world->call;
    }
    assert_int_equal(start(world, "true", PLAIN), TT_EBUSY);
    for (size_t i = 0; i < CALLS_MAX; i++) {
        world->is_done = false;
        tt_process_cancel(calls[i]);
        wait_done(world);
    }
}

/* When the server is killed, its processes are terminated and their files are removed. */
static void nothing_outlives_the_server(void **state)
{
    struct world *world = *state;
    int ends[2];
    char line[64] = "";
    assert_int_equal(pipe2(ends, O_CLOEXEC), 0);
    pid_t server = fork();
    if (server == 0) {
        struct world *own = NULL;
        (void)setenv("TMPDIR", world->dir, 1);
        (void)setup((void **)&own);
        start_and_read_line(own, "sleep 1000 & echo $! >$PIPE; wait", line);
        TT_IGNORE(write(ends[1], line, strlen(line)) < 0);
        wait_done(own);
        _exit(0);
    }
    assert_true(read(ends[0], line, sizeof line - 1) > 0);
    (void)close(ends[0]);
    (void)close(ends[1]);
    assert_int_equal(kill(server, SIGKILL), 0);
    assert_int_equal(waitpid(server, NULL, 0), server);
    assert_exited(line);
    char command[FIXTURE_PATH_SIZE + 64];
    (void)snprintf(command, sizeof command, "rmdir %s/tutti-process-*", world->dir);
    uint64_t until = tt_clock_ms(tt_clock_real()) + FIXTURE_TURN_MS_MAX;
    do { /* the guard is still removing the files */
        assert_true(tt_clock_ms(tt_clock_real()) < until);
        assert_int_equal(run(world, command, PLAIN), TT_OK);
    } while (world->exit_status != 0);
}

static void program_that_fills_the_file_system_is_killed(void **state)
{
    struct world *world = *state;
    if (unshare(CLONE_NEWNS) != 0 || mount("none", "/", NULL, MS_REC | MS_PRIVATE, NULL) != 0 ||
        mount("none", world->dir, "tmpfs", 0, "size=1m,nr_inodes=256") != 0) {
        print_message("mounting a tmpfs requires root\n");
        skip();
    }
    (void)run(world, "head -c 900k /dev/zero >large; sleep 600", PLAIN);
    assert_non_null(strstr(world->message, "too much space"));
    (void)run(world, "mkdir $(seq 220); sleep 600", PLAIN);
    assert_non_null(strstr(world->message, "too much space"));
    /* More than a quarter of a file system that is just over half full. */
    (void)run(world, "head -c 600k /dev/zero >large; sleep 600", PLAIN);
    assert_non_null(strstr(world->message, "too much space"));

    /* The space that others take does not count. The program outlasts two checks. */
    assert_int_equal(run(world, "head -c 900k /dev/zero >../other; date >own; sleep 0.6", PLAIN),
                     TT_OK);
    assert_int_equal(umount(world->dir), 0);
}

int main(int argc, char **argv)
{
    if (argc > 1 && strcmp(argv[1], "guard") == 0) {
        lacks_proc = strcmp(argv[argc - 1], WITHOUT_PROC) == 0;
        return tt_guard_run(argc - 2, argv + 2);
    }
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(exit_status_and_output_are_reported),
        cmocka_unit_test(process_gets_its_files_and_inherits_nothing),
        cmocka_unit_test(the_last_output_is_kept),
        cmocka_unit_test(server_is_not_forked),
        cmocka_unit_test(missing_executable_is_reported),
        cmocka_unit_test(timeout_kills_the_process_and_its_children),
        cmocka_unit_test(daemons_are_killed_on_request),
        cmocka_unit_test(orphans_are_reaped_while_the_program_runs),
        cmocka_unit_test(program_is_not_started_if_its_daemons_cannot_be_found),
        cmocka_unit_test(cancelled_process_can_clean_up),
        cmocka_unit_test(death_by_signal_is_reported),
        cmocka_unit_test(cpu_time_includes_killed_descendants),
        cmocka_unit_test(resource_limits_are_enforced),
        cmocka_unit_test(nothing_outlives_the_server),
        cmocka_unit_test(program_that_fills_the_file_system_is_killed),
    };
    return cmocka_run_group_tests(tests, setup, teardown);
}
